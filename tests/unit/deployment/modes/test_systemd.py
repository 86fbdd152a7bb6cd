"""The unit of a service: its flags are those of the static Pod, and a value cannot break its line."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from nornir_etcd.deployment.files import unit
from nornir_etcd.deployment.modes.systemd import ETCD_BINARY
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import UNIT_TEMPLATE, command_flags, image_of, trusted_ca
from nornir_etcd.model.paths import layout
from nornir_etcd.util.shell_scripts import load_scripts
from nornir_etcd.workspace import templates
from tests.unit.builders import authority, make_cluster, manifests
from tests.unit.rendered import render

TEMPLATE = templates(Path("/nowhere"))[UNIT_TEMPLATE]
UNIT = "/etc/systemd/system/etcd.service"


def rendered(template: str = TEMPLATE, **data: object) -> str:
    """Return the text of the first member of a cluster of services."""
    cluster = make_cluster(etcd_deploy_mode="systemd", **data)
    return render(cluster.members[0], cluster, template=template, trusted=authority().pem, first_start=None)


@pytest.mark.parametrize("version", ["3.4.30-0", "3.5.16-0", "3.6.5-0"])
def test_a_service_has_the_flags_of_a_static_pod(version: str) -> None:
    text = rendered(etcd_version=version)
    pod = manifests(etcd_version=version)["master-1"]
    assert command_flags(text) == command_flags(pod)
    assert (image_of(text), trusted_ca(text)) == (image_of(pod), trusted_ca(pod))
    assert unit.parts(text)[ETCD_BINARY] == f"etcd Version: {version.partition('-')[0]}\n"


def test_values_with_special_characters_stay_whole() -> None:
    value = 'a b "c" \\d $HOME %n ; e'
    assert (
        command_flags(rendered(etcd_extra_args=json.dumps({"peer-cert-allowed-cn": value})))["peer-cert-allowed-cn"]
        == value
    )


@pytest.mark.parametrize(
    "line", ["AssertPathIsDirectory={{ paths.guard }}", "TrustedCA={{ trusted_ca }}", "Image={{ settings.etcd_image }}"]
)
def test_a_template_without_a_safeguard_is_refused(line: str) -> None:
    assert line in TEMPLATE
    with pytest.raises(InventoryError, match=f"master-1: .*{UNIT_TEMPLATE}.*line .*missing"):
        rendered(TEMPLATE.replace(line, ""))


def test_the_files_of_a_text_are_the_unit_alone() -> None:
    text = rendered()
    paths = layout(make_cluster(etcd_deploy_mode="systemd").members[0].settings)
    (part,) = paths.deploy_mode.files(text)
    assert (part.path, part.mode) == (UNIT, 0o644)
    assert text == f"### {UNIT}\n{part.content}### {ETCD_BINARY}\netcd Version: 3.5.16\n"


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
def test_the_unit_is_valid_and_confined(tmp_path: Path) -> None:
    path = tmp_path / "etcd.service"
    path.write_text(unit.parts(rendered())[UNIT].replace(ETCD_BINARY, "/bin/true"))
    argv = ("systemd-analyze", "security", "--offline=yes", "--no-pager", str(path))
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)  # noqa: S603 - a file of ours
    found = re.search(r"exposure level for etcd\.service: ([\d.]+)", done.stdout)
    assert found is not None, done.stdout + done.stderr
    assert float(found[1]) <= 3.0
    assert "Unknown" not in done.stderr


@pytest.mark.parametrize("tool", ["cmp", "sha256sum"])
def test_an_installed_binary_is_recognized_by_its_content_with_either_tool(tool: str, tmp_path: Path) -> None:
    (tmp_path / tool).symlink_to(str(shutil.which(tool)))
    for name, content in {"release": b"3.5.16", "same": b"3.5.16", "other": b"3.5.17", "cut": b"3.5"}.items():
        (tmp_path / name).write_bytes(content)
    loop = 'for name in other cut missing . same; do is_installed release "$name" && echo "$name"; done'
    script = f"{load_scripts('deployment/modes/systemd.sh')}\n{loop}"
    variables = {"PATH": str(tmp_path), "unit": "etcd", "releases": "."}
    done = subprocess.run(["/bin/sh", "-c", script], cwd=tmp_path, env=variables, capture_output=True, check=True)  # noqa: S603 - our own script
    assert (done.stdout, done.stderr) == (b"same\n", b"")
