"""A sample of the simulation's draws on real members: the printed advice ends in one healthy cluster."""

import re
import time

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION, KINDS
from nornir_etcd.observe.hashes import MAX_SCANNED_BYTES
from tests.contract.releases import programs
from tests.faults.faults import wait_for
from tests.lab import services
from tests.lab.in_place import adopted, vary_group
from tests.lab.maintenance import deployed
from tests.lab.workspace import ETCDCTL, MANIFEST, Workspace
from tests.unit.simulation.mixtures import Operator, draw

pytestmark = [pytest.mark.lab, pytest.mark.long]

FILLER_BYTES = 120_000
VALUE = "balance=7777777"
DATABASE = "/var/lib/etcd/member/snap/db"
WAL = "$(ls /var/lib/etcd/member/wal/*.wal | tail -n 1)"
PAGES = f"$(($(stat -c %s {DATABASE}) / 4096 - 2))"
DAMAGE = {
    "database": f"truncate -s 16384 {DATABASE}",
    "pages": f"dd if=/dev/zero of={DATABASE} bs=4096 seek=2 count={PAGES} conv=notrunc",
    "log": f"sed -i s/{VALUE}/balance=0000000/ {WAL}",
    "empty log": f"truncate -s 0 {WAL}",
}
SETTLE_SECONDS = 12
"""The time in which members start or crash, and elect a leader."""
SEEDS = {"pods": (33, 59), "services": (5, 229), "kubeadm": (85, 119, 187), "kubespray": (13, 116, 216)}
"""Draws of three members. Between them, they have every state and each kind of damage."""


class OnHosts(Operator):
    def __init__(self, mixture, workspace, kind):
        super().__init__(mixture, [node.name for node in workspace.lab.nodes], "etcd" if kind in KINDS else "example")
        self.workspace = workspace
        self.lab = workspace.lab
        self.kind = kind
        self.has_pods = kind in {"pods", "kubeadm"}

    def etcdctl(self, name, words):
        program = KINDS[self.kind].client(name).etcdctl if self.kind in KINDS else ETCDCTL
        return self.lab.run(name, f"{program} {words}", check=False)

    def run(self, *words):
        done = self.workspace.run(*words, timeout=600)
        print(f"$ nornir-etcd {' '.join(words)}\n{done.out}{done.err}")  # noqa: T201 - pytest shows it after a failure
        return done.cluster

    def stop(self, name):
        self.lab.run(name, f"mv {MANIFEST} /root/" if self.has_pods else "systemctl stop etcd")
        wait_for(lambda: self.lab.run(name, "pidof etcd", check=False).returncode, "etcd stops")

    def start(self, name):
        put_back = f"[ -e {MANIFEST} ] || mv /root/etcd.yaml {MANIFEST}"
        self.lab.run(name, put_back if self.has_pods else "systemctl start --no-block etcd")

    def start_member(self, name):
        self.start(name)
        time.sleep(SETTLE_SECONDS)

    def start_host(self, name):
        self.lab.node(name).boot()
        self.lab.node(name).wait()
        time.sleep(SETTLE_SECONDS)

    def has_right_data(self, name):
        return self.mixture.states[self.names.index(name)] != "divergent"

    def flip(self, name, flaw):
        with (self.lab.root(name) / DATABASE.lstrip("/")).open("r+b") as file:
            for match in re.finditer(VALUE.encode(), file.read()):
                file.seek(match.start())
                file.write(f"balance=000000{flaw}".encode())

    def let_it_happen(self):
        """Return whether a write was acknowledged after all has happened."""
        mixture = self.mixture
        for number in range(MAX_SCANNED_BYTES // FILLER_BYTES + 1 if mixture.is_large else 0):
            self.etcdctl("node-1", f"put filler-{number} $(head -c {FILLER_BYTES} /dev/zero | tr '\\0' x)")
        assert self.etcdctl("node-1", f"put account {VALUE}").returncode == 0
        self.run("nightly", "--without", "prove")
        for index in mixture.numbers("divergent"):
            self.flip(self.names[index], mixture.flaws[index])
        if mixture.is_known:
            self.run("nightly", "--without", "prove")
        for index in mixture.numbers("stopped", "absent", "damaged", "unknown"):
            self._harm(self.names[index], mixture.states[index], mixture.damage[index])
        if mixture.has_power_cut:
            nodes = [self.lab.node(self.names[index]) for index in mixture.boots if mixture.states[index] != "unknown"]
            for node in nodes:
                node.kill()
            for node in nodes:
                node.boot()
                node.wait()
        time.sleep(SETTLE_SECONDS)
        whole = [self.names[index] for index in mixture.numbers("whole")]
        return any(self.etcdctl(name, "put late write").returncode == 0 for name in whole)

    def _harm(self, name, state, damage):
        if state != "unknown" or self.mixture.is_gone:
            self.stop(name)
        if state == "damaged":
            self.lab.run(name, DAMAGE[damage])
        elif state == "absent" or (state == "unknown" and self.mixture.is_gone):
            self.lab.run(name, "rm -rf /var/lib/etcd/member")
        if state != "stopped":
            self.start(name)
        if state == "unknown":
            self.lab.node(name).kill()


def workspace_of(kind, request, folder):
    if kind == "pods":
        return deployed(request.getfixturevalue("fresh_lab"), folder)
    if kind == "kubeadm":
        return adopted(request.getfixturevalue("fresh_lab"), kind, folder)
    lab = request.getfixturevalue("systemd_lab")
    if kind == "services":
        workspace = Workspace(lab, folder)
        services.write_inventory(workspace, DEFAULT_VERSION)
        workspace.deploy()
        return workspace
    workspace = adopted(lab, kind, folder)
    vary_group(workspace, etcd_programs=str(programs(DEFAULT_VERSION, folder / "programs")))
    return workspace


@pytest.mark.parametrize(("kind", "seed"), [(kind, seed) for kind, seeds in SEEDS.items() for seed in seeds])
def test_the_advice_ends_in_three_equal_members_with_every_write(kind, seed, request, tmp_path):
    mixture = draw(seed)
    operator = OnHosts(mixture, workspace_of(kind, request, tmp_path), kind)
    has_late_write = operator.let_it_happen()
    operator.follow_advice()
    for name in operator.names:
        assert operator.etcdctl(name, "get account --print-value-only").stdout.strip() == VALUE, operator.told
        assert bool(operator.etcdctl(name, "get late").stdout) >= has_late_write, operator.told
