"""Reads and changes a host's Kubernetes node, with kubectl on any host of its etcd cluster.

The host itself may lack a kubeconfig, or have one for its own API server, which is down around a reboot.
"""

import json
import re
from collections.abc import Callable
from typing import Any

from nornir.core import Nornir

from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.exceptions import CommandFailed, CommandMissing, RemoteError, StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.node import (
    CORDON_ANNOTATION,
    FIELD_MANAGER,
    DisruptionBudget,
    KubernetesNode,
    MachineIdentity,
    NodePod,
    parse_answer,
    parse_budgets,
    parse_node,
    parse_pods,
)
from nornir_etcd.plan.drain import DrainOptions, matching_nodes, pods_to_evict
from nornir_etcd.ssh.result import EXIT_NOT_FOUND, last_lines
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

_SCRIPT_SECONDS = 90.0
_IDENTITIES = (
    "{range .items[*]}{.metadata.name}|{.status.nodeInfo.machineID}|{.status.nodeInfo.bootID}|"
    '{.status.addresses[*].address}{"\\n"}{end}'
)
"""The JSONPath for one line about each node. The whole objects of a large cluster would exceed a script's output."""
_NODE_LINE = r"(?m)^([a-z0-9][a-z0-9.-]*)\|(.*)$"


def read_identity(nr: Nornir, cluster: Cluster, name: str) -> MachineIdentity | None:
    """Return the facts by which a host's node is recognised; None if the host is not a Kubernetes node."""
    folder = cluster.member(name).settings.kube_base_dir
    script = load_scripts(*IDENTITY, "apply/nodes/machine.sh", kube_base_dir=folder)
    host = nr.inventory.hosts[name]
    output = run_script(host, nr.config, script, deadline=_SCRIPT_SECONDS, purpose="check for a kubelet").stdout
    return _parse_identity(output.decode(errors="replace")) if output else None


def _parse_identity(line: str) -> MachineIdentity:
    machine_id, _, rest = line.partition("|")
    boot_id, _, addresses = rest.partition("|")
    return MachineIdentity(machine_id, boot_id, frozenset(addresses.split()))


class NodeClient:
    """The access to one host's node. Call `read` first: the other methods use the kubectl with which it has succeeded.

    A `RemoteError` of a method may be temporary, and a `StepFailed` is not.
    """

    def __init__(self, nr: Nornir, cluster: Cluster, host: str, identity: MachineIdentity) -> None:
        self.nr = nr
        self.host = host
        self.identity = identity
        self._cluster = cluster
        self._via = host
        # The node is looked up for each host that runs kubectl, because kubeconfigs may lead to different clusters.
        self._names: dict[str, str] = {}

    def read(self) -> KubernetesNode:
        """Read the node through the first host that can."""
        errors: list[RemoteError | StepFailed] = []
        for via in dict.fromkeys([self._via, *(member.name for member in self._cluster.members)]):
            self._via = via
            try:
                return self._get(f"/api/v1/nodes/{self._name()}", parse_node)
            except CommandMissing:
                continue
            except (RemoteError, StepFailed) as error:
                errors.append(error)
        self._via = self.host
        if errors:
            raise errors[0]
        raise StepFailed(
            f"no host of the cluster has both kubectl and {self._kubeconfig()}",
            host=self.host,
            remedy="install kubectl on one, and give its root a kubeconfig in ~/.kube/config",
        )

    def pods(self) -> list[NodePod]:
        """Return the Pods that must leave the node."""
        return pods_to_evict(self._get(f"/api/v1/pods?fieldSelector=spec.nodeName%3D{self._name()}", parse_pods))

    def budgets(self) -> list[DisruptionBudget]:
        """Return the disruption budgets of all namespaces."""
        return self._get("/apis/policy/v1/poddisruptionbudgets", parse_budgets)

    def patch(self, node: KubernetesNode, *, is_cordoned: bool, annotation: str | None) -> None:
        """Write the cordon and our annotation together. It fails if the node has changed since it was read."""
        metadata = {"resourceVersion": node.resource_version, "annotations": {CORDON_ANNOTATION: annotation}}
        patch = json.dumps({"metadata": metadata, "spec": {"unschedulable": is_cordoned}})
        options = ("--type=merge", f"--field-manager={FIELD_MANAGER}", f"--patch={patch}")
        self._kubectl("patch", "node", self._name(), *options)

    def evict(self, options: DrainOptions, seconds: int) -> str:
        """Run `kubectl drain` for at most `seconds`. Return its error, or an empty string."""
        flags = ["--ignore-daemonsets", f"--timeout={seconds}s"]
        if options.delete_emptydir_data:
            flags.append("--delete-emptydir-data")
        if options.delete_bare_pods:
            flags.append("--force")
        try:
            self._kubectl("drain", self._name(), *flags)
        except CommandFailed as error:
            return error.found
        return ""

    def _name(self) -> str:
        if self._via not in self._names:
            self._names[self._via] = self._find_name()
        return self._names[self._via]

    def _find_name(self) -> str:
        output = self._kubectl("get", "nodes", f"--output=jsonpath={_IDENTITIES}")
        nodes = {name: _parse_identity(facts) for name, facts in re.findall(_NODE_LINE, output)}
        names = matching_nodes(self.identity, nodes)
        if len(names) != 1:
            raise StepFailed(
                "its Kubernetes node is unclear",
                host=self.host,
                expected="one node with its machine ID, boot ID and address",
                found=", ".join(names) or "none",
                remedy=f"check `kubectl get nodes --output wide` on {self._via}",
            )
        return names[0]

    def _get[Parsed](self, path: str, parse: Callable[[Any], Parsed]) -> Parsed:
        output = self._kubectl("get", f"--raw={path}")
        try:
            return parse_answer(output, parse)
        except ValueError as error:
            problem = f"kubectl on {self._via} did not print a valid object for {path}"
            raise StepFailed(problem, host=self.host, remedy="check kubectl and its kubeconfig") from error

    def _kubeconfig(self) -> str:
        return f"{self._cluster.member(self._via).settings.kube_base_dir}/admin.conf"

    def _kubectl(self, verb: str, *arguments: str) -> str:
        functions = load_scripts("apply/nodes/kubectl.sh", kubeconfig=self._kubeconfig())
        script = f"{functions}\n{shell_call('admin_kubectl', verb, *arguments)}"
        via = self.nr.inventory.hosts[self._via]
        purpose = f"run `kubectl {verb}`"
        completed = run_script(via, self.nr.config, script, deadline=_SCRIPT_SECONDS, purpose=purpose, check=False)
        if completed.exit_status == EXIT_NOT_FOUND:
            raise CommandMissing(f"{self._via} lacks kubectl or a kubeconfig", host=self.host)
        if completed.exit_status != 0:
            last_line = last_lines(completed.stderr.rstrip().rpartition(b"\n")[2])
            raise CommandFailed(
                f"failed to {purpose} on {self._via}",
                host=self.host,
                found=last_line or f"exit code {completed.exit_status}",
                remedy="check the API server and the kubeconfig",
            )
        return completed.stdout.decode(errors="replace")
