"""The hosts of one case, with their clusters and the workspace."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, override

from benchmarks import pod_database
from benchmarks.by_hand import ByHand
from benchmarks.commands.caller import Caller
from benchmarks.commands.cases import KUBEADM, LARGE, MANY
from benchmarks.cost import SECONDS, RunFailed, run
from benchmarks.figures import MB, MEMBERS
from benchmarks.floor import ETCDCTL, PKI
from benchmarks.services import DEFAULT_QUOTA_BYTES, RELEASE, Services
from benchmarks.subject import PROGRAM, be_patient
from nornir_etcd.etcd_client.connection import Etcd
from nornir_etcd.lab import Lab
from nornir_etcd.lab.inventory import write_inventory
from nornir_etcd.lab.kubernetes import control_plane
from nornir_etcd.lab.kubernetes.programs import find_programs
from nornir_etcd.lab.provision import ETCD_IMAGE, PAUSE_IMAGE
from tests.contract.releases import newer_patch, programs

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from benchmarks.commands.cases import Case
    from nornir_etcd.lab import Node


class Site:
    """Clusters of three, which nornir-etcd deploys.

    Attributes:
        directory: the workspace.
        values: what the rows' arguments name in braces. A row's preparation may add some.
        variables: the variables of the group etcd.
        has_clusters: whether the hosts may have members.
        is_ready: whether the clusters run and have their data.
        import_command: the command that only imports what `verify` loads; empty until a row needs it.
    """

    def __init__(self, case: Case, lab: Lab, directory: Path, seed: int) -> None:
        self.case = case
        self.lab = lab
        self.directory = directory
        self.seed = seed
        self.report = directory / "report.json"
        self.first_release = RELEASE
        self.later_release = newer_patch()
        self.programs = self.programs_of(RELEASE)
        self.spare_lab = Lab(f"{lab.name}-spare")
        self.values = {"cluster": "cluster-0", "lab": lab.name, "spare_lab": self.spare_lab.name}
        self.values |= {"address": lab.nodes[0].address, "key": str(lab.key_file), "later": self.later_release}
        self.variables: dict[str, Any] = {}
        self.has_clusters = False
        self.is_ready = False
        self.import_command: list[str] = []
        self._caller: Caller | None = None

    @property
    def clusters(self) -> list[list[Node]]:
        """The hosts of each cluster."""
        nodes = self.lab.nodes
        return [nodes[first : first + MEMBERS] for first in range(0, len(nodes), MEMBERS)]

    @property
    def services(self) -> Services:
        """The cluster of a case with services."""
        return Services(self.lab, self.directory, self.case.megabytes * MB)

    @property
    def by_hand(self) -> ByHand:
        """The backup and restore of the first cluster with etcd's own tools."""
        return ByHand(self.services)

    def programs_of(self, release: str) -> Path:
        """Return the folder with the programs of a release of etcd."""
        return programs(release, self.directory.parent)

    def run(self, *words: str) -> float:
        """Run nornir-etcd, and return its seconds.

        Raises:
            RunFailed: the exit code was not 0.
        """
        return run([PROGRAM, *words], self.directory).wall

    def start_python(self) -> Caller:
        """Return the running Python. A new one first calls `verify`, so that every timed call is a further one."""
        if not self._caller:
            self._caller = Caller(self.directory, self.report)
            self._caller.call("verify", {}, self.variables)
        return self._caller

    def stop_python(self) -> None:
        """End the running Python, if there is one."""
        if self._caller:
            self._caller.close()
            self._caller = None

    def set_release(self, release: str) -> None:
        """Write the inventory with this release of etcd."""
        self.variables = {"etcd_version": release, "etcd_ca": "intermediate"}
        if self.case.has_services:
            self.variables["etcd_deploy_mode"] = "systemd"
            self.variables["etcd_programs"] = str(self.programs_of(release))
            self.variables["etcd_quota_backend_bytes"] = max(DEFAULT_QUOTA_BYTES, 2 * self.case.megabytes * MB)
        hosts = {
            node.name: {"deploy_name": f"cluster-{number}"}
            for number, cluster in enumerate(self.clusters)
            for node in cluster
        }
        write_inventory(self.lab, self.directory, groups={"etcd": {"data": self.variables}}, hosts=hosts)
        if self.case.name == MANY:
            be_patient(self.directory, self.case.hosts)

    def empty(self) -> None:
        """Bring hosts and workspace to the state before a first deploy. Hosts for Pods have the image."""
        self.is_ready = False
        if self.has_clusters:
            self.lab.each(lambda node: node.wipe())
        elif not self.case.has_services:
            pull = f"crictl pull {PAUSE_IMAGE} && crictl pull {ETCD_IMAGE}:{RELEASE}"
            self.lab.each(lambda node: node.run(pull, timeout=SECONDS))
        self.has_clusters = True
        for name in ("certs", "backups", "before-prune"):
            shutil.rmtree(self.directory / name, ignore_errors=True)
        self.set_release(RELEASE)

    def build(self) -> None:
        """Create the clusters with their data, whatever the hosts have."""
        self.empty()
        self.run("deploy")
        self.fill()

    def fill(self) -> None:
        """Give the new clusters their data."""
        if self.case.name == LARGE:
            self.services.load(self.seed)
            self.services.remove_old_data()
        else:
            for node, *_ in self.clusters:
                self._fill_through(node)
        self.is_ready = True

    def _fill_through(self, node: Node) -> None:
        pki = f"{node.root()}{PKI}"
        extras = {"cacert": f"{pki}/ca.pem", "cert": f"{pki}/etcd.pem", "key": f"{pki}/etcd-key.pem", "port": 2379}
        with closing(Etcd()) as plugin:
            plugin.open(node.address, None, None, 22, None, extras=extras)
            pod_database.fill(plugin.connection, self.case.megabytes * MB, self.seed)

    def ask(self, node: Node, words: str) -> Any:
        """Run etcdctl on a host, and return its JSON."""
        return json.loads(node.run(f"{ETCDCTL} {words} --write-out json", timeout=SECONDS).stdout)

    def add_key(self) -> None:
        """Write a key that no backup has, so that `check_keys` fails unless the first cluster's data is replaced."""
        self.ask(self.lab.nodes[0], f"put {pod_database.PREFIX}later value")

    def check_keys(self) -> None:
        """Count the keys on each member.

        Raises:
            RunFailed: a member has more or fewer than at first.
        """
        expected = pod_database.key_count(self.case.megabytes * MB)
        for node in self.lab.nodes:
            keys = self.ask(node, f"get --prefix {pod_database.PREFIX} --limit=1 --keys-only").get("count", 0)
            if keys != expected:
                raise RunFailed(f"{node.name}: expected {expected} keys, found {keys}")

    def filled_in(self, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return a function's arguments with `values` in place of the names in braces."""
        result = dict(arguments)
        for name, value in arguments.items():
            if isinstance(value, str):
                result[name] = value.format_map(self.values)
            elif isinstance(value, dict):
                result[name] = self.filled_in(value)
        return result


class ControlPlane(Site):
    """One host on which kubeadm builds a control plane, and the workspace that `adopt` writes for it."""

    @override
    def build(self) -> None:
        if self.has_clusters:
            self.lab.each(lambda node: node.wipe())
            shutil.rmtree(self.directory, ignore_errors=True)
        self.has_clusters = True
        control_plane.build(self.lab, version=self.later_release)
        adopt = ["adopt", f"root@{self.values['address']}", "--key", self.values["key"], "--yes"]
        run([PROGRAM, *adopt, "--directory", self.directory], self.directory.parent)
        self.values["cluster"] = self.directory.name
        self.is_ready = True


@contextmanager
def new_site(case: Case, seed: int) -> Iterator[Site]:
    """Create the empty hosts of a case, and remove them at the end."""
    is_kubeadm = case.name == KUBEADM
    lab = Lab(f"bench-{os.getpid()}", case.hosts, systemd=case.has_services, until_exit=True)
    if is_kubeadm:
        lab = Lab(lab.name, case.hosts, kubernetes=find_programs(), until_exit=True)
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        lab.up()
        try:
            kind = ControlPlane if is_kubeadm else Site
            site = kind(case, lab, Path(folder, "etcd"), seed)
            try:
                yield site
            finally:
                site.stop_python()
                site.spare_lab.down()
        finally:
            lab.down()
