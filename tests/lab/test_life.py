"""The whole life of a cluster that others built, as a user types it, under one writer from beginning to end."""

from __future__ import annotations

import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import KINDS, build
from nornir_etcd.lab.provision import ETCD_IMAGE
from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import programs
from tests.lab.adoption import OF_THE_ROLE, adopt, wrong
from tests.lab.in_place import vary_group
from tests.lab.upgrades import upgraded, way
from tests.lab.workspace import Run, Workspace
from tests.lab.writer import Writer

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.verdict import Verdict

pytestmark = pytest.mark.lab

LONGEST_GAP = 15.0  # seconds without a write: longer than an election of kubespray's members, which take 5 to 10 s
PRIVATE = "cd /etc/kubernetes; chmod 0600 pki/etcd-key.pem manifests/etcd.yaml; chmod 0700 /var/lib/etcd"
RUNS = "ps -o pid=,lstart= -C etcd"


class Life:
    """A cluster on lab hosts and its workspace, with the time of each step."""

    def __init__(self, lab: Lab, kind: str, directory: Path) -> None:
        build(lab, kind)
        self.lab = lab
        self.directory = directory
        self.workspace = Workspace(lab, directory / "etcd")
        self.steps: dict[str, tuple[float, float]] = {}
        paths = []
        for path in KINDS[kind].client("node-1"):
            paths.append(directory / path.rpartition("/")[2])
            paths[-1].write_bytes((lab.root("node-1") / path[1:]).read_bytes())
        urls = [f"https://{node.address}:2379" for node in lab.nodes[:2]]  # the third is replaced
        self.writer = Writer(directory / "writer", urls, [(paths[0], paths[1], paths[2])])

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Note when a step began and ended. Clients are still served after it."""
        began = time.time()
        yield
        self.writer.wait()
        self.steps[name] = began, time.time()

    def run(self, *words: str) -> Run:
        """Type a command, which succeeds."""
        run = self.workspace.run(*words)
        assert run.code == 0, f"{words}\n{run.out}\n{run.err}"
        return run

    def runs(self) -> list[str]:
        """Return the process of each member."""
        return [self.lab.run(node.name, RUNS).stdout for node in self.lab.nodes]

    def judge(self, verdict: Verdict) -> None:
        """Print the longest time without an acknowledged write in each step. None may be lost."""
        for name, (began, ended) in self.steps.items():
            longest = max((gap.seconds for gap in verdict.gaps_between(began, ended)), default=0.0)
            print(f"{name}: {ended - began:.0f} s, longest gap {longest:.1f} s")  # noqa: T201 - what the test measures
        assert verdict.ok, (verdict.judgement, verdict.violations)
        assert verdict.longest_gap.seconds < LONGEST_GAP


@pytest.fixture
def hosts(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """Three hosts with systemd, and with Docker if a kind needs it."""
    with lab_for_tests("-life", docker=request.param, systemd=True) as made:
        yield wipe_hosts(made)


def live(life: Life, forms: tuple[str, ...], amiss: set[str]) -> None:
    """Adopt, verify, upgrade, renew, replace a member and move, then deploy five times."""
    later = way(life.lab)[-1]
    with life.writer as writer:
        with life.step("adopt"):
            done = adopt(life.lab, life.directory)
            assert done.code == 0, done.out + done.err
        with life.step("verify"):
            assert wrong(life.workspace.run("verify")) <= amiss
        with life.step("deploy --dry-run"):
            assert life.run("deploy", "--dry-run").cluster["plan"] == []
        with life.step("deploy with a wrong setting"):
            before = life.runs()
            refused = life.workspace.run("deploy", "--set", "etcd_data_dir=/var/lib/etcd-other")
            assert (refused.code, refused.cluster["outcome"], life.runs()) == (3, "refused", before), refused.out
        if amiss == OF_THE_ROLE:  # what verify has said to do about the mode of the key, which is critical
            life.lab.each(lambda node: node.run(PRIVATE))
            # The role keeps the key of its CA on the controller.
            key = life.workspace.directory / "certs/etcd/ca-key.pem"
            key.touch(mode=0o600)
            key.write_bytes(life.lab.key_file.with_name("certs").joinpath(key.name).read_bytes())
        source = programs(later, life.directory / "programs")
        vary_group(life.workspace, etcd_image=f"{ETCD_IMAGE}:{{{{ etcd_version }}}}", etcd_programs=str(source))
        with life.step("upgrade"):
            assert len(upgraded(life.run("upgrade", "--to", later))) == len(life.lab.nodes)
        vary_group(life.workspace, etcd_version=later)
        with life.step("certs renew"):
            before = life.runs()
            assert life.run("certs", "renew", "--force").cluster["outcome"] == "changed"
            assert life.runs() == before
        with life.step("replace a member"):
            life.lab.wipe("node-3")
            writer.wait()  # it may have been the leader, and without one there is no member list
            life.run("members", "apply", "--yes", "--accept-no-margin")
        for form in forms:
            vary_group(life.workspace, etcd_deploy_mode=form)
            with life.step(f"move to {form}"):
                assert len(life.run("deploy").steps("move-member")) == len(life.lab.nodes)
        with life.step("deploy five times"):
            before = life.runs()
            assert {life.run("deploy").cluster["outcome"] for _ in range(5)} == {"unchanged"}
            assert life.runs() == before
        assert wrong(life.workspace.run("verify")) <= amiss
        life.judge(writer.stop())


@pytest.mark.parametrize(
    ("hosts", "kind", "forms", "amiss"),
    [
        pytest.param(0, "kubespray", ("manifest", "systemd"), set(), id="kubespray"),
        pytest.param(0, "kubeadm", ("systemd",), set(), id="kubeadm"),
        pytest.param(0, "role", ("systemd",), OF_THE_ROLE, id="role"),
        pytest.param(0, "systemd", ("manifest",), set(), id="systemd"),
    ],
    indirect=["hosts"],
)
def test_a_cluster_of_others_lives_on_without_losing_a_write(
    hosts: Lab, kind: str, forms: tuple[str, ...], amiss: set[str], tmp_path: Path
) -> None:
    live(Life(hosts, kind, tmp_path), forms, amiss)


@pytest.mark.parametrize("hosts", [0], indirect=True, ids=["containerd"])
def test_a_restore_starts_the_services_of_others_as_they_were(hosts: Lab, tmp_path: Path) -> None:
    life = Life(hosts, "kubespray", tmp_path)
    later = way(hosts)[-1]
    assert adopt(hosts, tmp_path).code == 0
    files = "cat /etc/etcd.env /etc/systemd/system/etcd.service; stat -c '%n %a %U' /etc/etcd.env; etcd --version"
    life.run("upgrade", "--to", later, "--set", f"etcd_programs={programs(later, tmp_path / 'programs')}")
    before = [hosts.run(node.name, files).stdout for node in hosts.nodes]
    life.run("restore", "--confirm", "etcd")
    assert [hosts.run(node.name, files).stdout for node in hosts.nodes] == before
    assert life.run("deploy", "--dry-run").cluster["plan"] == []
