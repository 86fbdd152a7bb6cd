"""The start page's commands work after each way to install, outside the source tree and without internet access."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from hatch_build import RELEASE
from nornir_etcd.lab import debian
from nornir_etcd.lab.clusters import build
from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.testing import PREFIX, need_root
from tests.lab import pages
from tests.lab.airgap import REGISTRY, AirGap
from tests.lab.controller_user import INSTALL_WHEELS, User, collect_wheels, without_routes
from tests.lab.releases import LATER
from tests.lab.runs import WAIVERS
from tests.lab.saved_images import save_image
from tests.unit.repository import git, publish

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

START = pages.sections("start.md")
LOAD_IMAGES = pages.sections("how-to/airgap.md")["Or load them into the hosts"]


@pytest.fixture(scope="module")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    need_root()
    folder = tmp_path_factory.mktemp("published")
    publish(folder)
    return folder


@pytest.fixture(scope="module")
def wheels(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return collect_wheels(repository.as_uri(), tmp_path_factory.mktemp("collected"))


@pytest.fixture
def user(tmp_path: Path) -> User:
    return User(tmp_path / "home")


def install_from_folder(user: User, wheels: Path) -> None:
    shutil.copytree(wheels, user.home / "wheels")
    assert user.type("ip route show table all", user.home, without_routes) == ""
    user.play([INSTALL_WHEELS], user.home, place=without_routes)


def assert_installed(user: User, repository: Path) -> None:
    version = f"{RELEASE}.post2+g{git(repository, 'rev-parse', 'HEAD')[:9]}"
    assert user.type("nornir-etcd --version", user.home) == f"nornir-etcd {version}\n"
    package = user.type("python -c 'import nornir_etcd; print(nornir_etcd.__file__)'", user.home)
    assert Path(package).is_relative_to(user.environment)


def create_a_cluster(user: User, lab: Lab, gap: AirGap, *, from_registry: bool) -> None:
    """The lab's registry stands for the public one. Without it, the image comes from an archive."""
    init, hosts, settings, *deploy, on_host = START["Create a cluster"]
    user.play([init], user.home, place=gap.inside)
    workspace = user.home / "etcd"
    addresses = {f"10.0.0.{number}": node.address for number, node in enumerate(lab.nodes, 1)}
    (workspace / "inventory/hosts.yaml").write_text(pages.replaced(hosts.text, addresses))
    groups = yaml.safe_load((workspace / "inventory/groups.yaml").read_text())
    groups["etcd"]["connection_options"]["netmiko"]["extras"]["key_file"] = str(lab.key_file)
    data = groups["etcd"]["data"]
    data |= yaml.safe_load(settings.text)
    data |= {"registry": REGISTRY, "etcd_version": LATER, "etcd_waivers": WAIVERS}
    if from_registry:
        data["registry_project"] = debian.REPOSITORY.partition("/")[0]
        user.variables["SSL_CERT_FILE"] = str(lab.key_file.with_name("tls.crt"))
    (workspace / "inventory/groups.yaml").write_text(yaml.safe_dump(groups))
    if not from_registry:
        save_image(LATER, f"{REGISTRY}/etcd:{LATER}", workspace / "images")
        user.type("nornir-etcd hosts trust --yes", workspace, gap.inside)
        user.play(LOAD_IMAGES, workspace, place=gap.inside)
    user.play(deploy, workspace, {"hosts trust": "hosts trust --yes"}, gap.inside)
    assert lab.run("node-1", on_host.text).stdout.count("started") == 3


def adopt_a_cluster(user: User, lab: Lab, gap: AirGap) -> None:
    build(wipe_hosts(lab), "kubespray")
    folder = user.home / "adopted"
    folder.mkdir()
    host = f"root@{lab.nodes[0].address} --key {lab.key_file} --yes"
    assert "nothing to change" in user.play(START["Adopt a cluster"], folder, {"root@10.0.0.1": host}, gap.inside)
    assert list(folder.glob("etcd/backups/*/*.tar.zst"))


def test_the_wheel_alone_creates_a_lab_with_a_cluster(user: User, wheels: Path) -> None:
    """What `make demo` does in a clone."""
    install_from_folder(user, wheels)
    user.variables["XDG_CACHE_HOME"] = str(debian.build_directory().parents[2])
    name = f"{PREFIX}{os.getpid()}-own"
    waivers = yaml.safe_dump(WAIVERS, default_flow_style=True, width=1000).strip()
    try:
        user.type(f"nornir-etcd lab up --name {name} --inventory demo", user.home)
        for command in ("deploy", "verify"):
            printed = user.type(f"nornir-etcd {command} --set 'etcd_waivers={waivers}'", user.home / "demo")
            assert "3 of 3 members healthy" in printed
    finally:
        user.type(f"nornir-etcd lab down --name {name}", user.home)


@pytest.mark.parametrize("source", ["wheel", "url"])
def test_the_start_page_works_from_a_wheel_and_from_a_git_url(
    source: str, user: User, repository: Path, wheels: Path, systemd_lab: Lab
) -> None:
    (wheel,) = wheels.glob("nornir_etcd-*.whl")
    package = {"wheel": wheel, "url": f"git+{repository.as_uri()}"}[source]
    user.play(START["Install"], user.home, {"pip install . ": f"pip install {package} "})
    assert_installed(user, repository)
    assert "nornir-etcd" in user.type(". ~/.bashrc; complete -p nornir-etcd", user.home)
    with AirGap(systemd_lab, user.home) as gap:
        create_a_cluster(user, systemd_lab, gap, from_registry=True)
        adopt_a_cluster(user, systemd_lab, gap)


def test_the_start_page_works_from_a_folder_of_wheels_without_a_network(
    user: User, repository: Path, wheels: Path, systemd_lab: Lab
) -> None:
    install_from_folder(user, wheels)
    assert_installed(user, repository)
    gap = AirGap(systemd_lab, user.home)
    gap.reached.remove(systemd_lab.registry_address)
    with gap:
        create_a_cluster(user, systemd_lab, gap, from_registry=False)
        adopt_a_cluster(user, systemd_lab, gap)
