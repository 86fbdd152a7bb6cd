"""The script that reads a host finds kubespray's certificates, and prints no key."""

import subprocess
from pathlib import Path

from nornir_etcd.observe.scripts.answer import unpack_output
from nornir_etcd.observe.scripts.certificates import parse_search, searching_script
from nornir_etcd.observe.scripts.survey import Survey
from tests.unit.builders import make_layout

PAIRS = ("admin-a.example", "admin-monkey", "member-a", "node-grey", "node-ruby")


def test_certificates_with_a_key_are_found_without_a_list(tmp_path: Path) -> None:
    for name in (*PAIRS, "node-a b", "other-a"):
        (tmp_path / f"{name}.pem").write_text("public")
        (tmp_path / f"{name}-key.pem").write_text("secret")
    (tmp_path / "node-alone.pem").write_text("public")
    paths = make_layout(str(tmp_path), str(tmp_path), f"{tmp_path}/data")
    paths = paths._replace(foreign=True, certificate=f"{tmp_path}/member-a.pem", key=f"{tmp_path}/member-a-key.pem")
    survey = Survey(paths, paths.deploy_mode.runtime, "0123abcd")
    script = f"crictl() {{ false; }}\n{searching_script(survey)}"
    stdout = subprocess.run(["/bin/sh"], input=script.encode(), capture_output=True, timeout=60, check=True).stdout
    assert "secret" not in unpack_output(stdout)
    host = parse_search(survey, "a", stdout)
    assert host.certificates == tuple(f"{tmp_path}/{name}.pem" for name in PAIRS)
    assert {host.texts[path] for path in host.certificates} == {"public"}
