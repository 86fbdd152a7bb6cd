"""Recognizes clusters that the Ansible role deployed, and explains what `deploy` changes on them.

The role copies the same certificate and key to all nodes, and starts etcd with these files. Nothing else distinguishes
its members from ours. So an interrupted conversion can simply continue: a member counts as the role's until it has our
manifest.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.process import FILE_FLAGS
from nornir_etcd.model.definition import command_flags, image_of, trusted_ca
from nornir_etcd.model.in_place import FLAGS
from nornir_etcd.model.paths import Layout
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.state import ClusterState

LIST_FLAGS = ("listen-client-urls", "listen-peer-urls", "advertise-client-urls", "initial-advertise-peer-urls")
"""Flags whose value is a list in any order."""

REASONS = {flag: variable for variable, flag in FLAGS.items()} | {
    "name": "the member gets the name of its host; etcd announces it when it starts",
    "initial-cluster": "only read at a first start",
    "initial-cluster-state": "only read at a first start",
    "initial-cluster-token": "unique for the cluster, only read at a first start",
    "client-cert-auth": "clients need a certificate of the CA",
    "peer-client-cert-auth": "peers need a certificate of the CA",
    "listen-metrics-urls": "for the probes on loopback, and for etcd_metrics_address",
    "experimental-initial-corrupt-check": "a member whose data differs from the others' does not start",
    "experimental-compact-hash-check-enabled": "corruption is found while etcd runs",
    "experimental-watch-progress-notify-interval": "as kubeadm has it, for Kubernetes' watch cache",
    "feature-gates": "corruption is found at a start and while etcd runs",
    "watch-progress-notify-interval": "as kubeadm has it, for Kubernetes' watch cache",
}
"""The explanation for each flag that `deploy` sets: a reason, or the name of the variable behind it."""

ALLOWED_NAME_FLAGS = ("client-cert-allowed-hostname", "peer-cert-allowed-cn", "peer-cert-allowed-hostname")
"""Flags that make a member accept only certificates with certain names."""


def is_deployed_by_role(member: MemberState) -> bool:
    """Whether the member's manifest starts etcd with the files that the role copies to each node."""
    return bool(_role_flags(member))


def role_members(state: ClusterState) -> list[MemberState]:
    """Return the members that the role has deployed."""
    return [member for member in state.members if is_deployed_by_role(member)]


def present_layout(member: MemberState) -> Layout:
    """Return the current paths of the member's files: the role's paths, until it has our manifest."""
    paths = member.paths
    flags = _role_flags(member)
    if not flags:
        return paths
    return paths._replace(
        etcd=paths.ca_dir,
        certificate=flags.get("cert-file", ""),
        key=flags.get("key-file", ""),
        peer_certificate=flags.get("peer-cert-file", ""),
        peer_key=flags.get("peer-key-file", ""),
        trusted_ca=flags.get("trusted-ca-file", ""),
        peer_trusted_ca=flags.get("peer-trusted-ca-file", ""),
        foreign=True,
    )


def not_taken_over_refusals(state: ClusterState, scope: frozenset[str]) -> list[Refusal]:
    """Return one refusal that lists the members in `scope` that still have the role's setup; empty if none has."""
    names = sorted(member.name for member in role_members(state) if member.name in scope)
    return (
        [
            Refusal(
                "role.not_taken_over",
                state.name,
                f"{', '.join(names)}: deployed by the Ansible role",
                remedy="run `nornir-etcd deploy` first",
            )
        ]
        if names
        else []
    )


def role_refusals(state: ClusterState) -> Iterator[Refusal]:
    """Yield why members from the role cannot be changed: they would reject members with other names.

    See https://etcd.io/docs/v3.5/op-guide/configuration/, Security.
    """
    in_turn = "one member at a time, each healthy before the next"
    for member in role_members(state):
        flags = _role_flags(member)
        if names := [f"--{name}={flags[name]}" for name in ALLOWED_NAME_FLAGS if name in flags]:
            fault = f"{', '.join(names)}: it would refuse members with a certificate for their own name"
            yield Refusal("role.allowed_names", member.name, fault, remedy=f"remove it from the manifests, {in_turn}")


def role_notes(state: ClusterState, definitions: Mapping[str, str]) -> tuple[str, ...]:
    """Return notes about members from the role: what deploy changes on them, and why.

    `definitions` has the expected manifests by host; it is empty if manifests do not change.
    """
    members = role_members(state)
    if not members:
        return ()
    paths = members[0].paths
    shared = _hosts_sharing_certificate(members)
    files = "and still started with its files"
    if len(shared) > 1:
        files = f"with one certificate and key for {', '.join(shared)}: a stolen key impersonates every member"
    links = f"{' and '.join(paths.links)} become links to it, and the old files are kept beside them"
    separate = f"each member gets its own, signed by the same CA, in {paths.etcd}"
    recognised = f"{', '.join(member.name for member in members)}: deployed by the Ansible role, {files}"
    certificates = f"certificates: {separate}, so that one rename switches all files; {links}"
    return tuple(f"{state.name}: {line}" for line in (recognised, certificates, *_manifest_notes(members, definitions)))


def _manifest_notes(members: Sequence[MemberState], definitions: Mapping[str, str]) -> Iterator[str]:
    if not definitions:
        yield "the members serve the new certificates once `nornir-etcd deploy` has replaced their manifests"
        return
    paths = members[0].paths
    yield (
        f"manifest: {paths.etcd} is mounted as a folder, so that a renewal needs no restart (a mount "
        f"of one file keeps the old one); {paths.guard} must exist, so that a member which lost its data does not "
        "start empty under its old ID; an annotation names the CA, so that another CA restarts the member; probes, "
        f"privileges and priority are kubeadm's or stricter; the role's manifest is kept as {paths.roles_manifest}"
    )
    hosts: dict[str, list[str]] = defaultdict(list)
    for member in members:
        for line in _manifest_changes(member.definition or "", definitions[member.name]):
            hosts[line].append(member.name)
    for line, names in hosts.items():
        yield line if len(names) == len(members) else f"{line} on {', '.join(names)}"


def _manifest_changes(present: str, expected: str) -> Iterator[str]:
    """Yield the changes of flags and image, each with its reason."""
    if (image := image_of(present)) != image_of(expected):
        yield f"image: {image} becomes {image_of(expected)} (etcd_image)"
    old = _comparable_flags(present)
    new = _comparable_flags(expected)
    for name, value in new.items():
        if name not in FILE_FLAGS and old.get(name) != value:
            reason = f" ({REASONS[name]})" if name in REASONS else ""
            yield f"flag: --{name}={value}, {f'was {old[name]}' if name in old else 'not set before'}{reason}"
    for name, value in old.items():
        if name not in new:
            yield f"flag: --{name}={value} is removed; put it into etcd_extra_args to keep it"


def _comparable_flags(manifest: str) -> dict[str, str]:
    """Return a manifest's flags in a comparable form: lists are sorted."""
    flags = command_flags(manifest)
    return {name: ",".join(sorted(value.split(","))) if name in LIST_FLAGS else value for name, value in flags.items()}


def _role_flags(member: MemberState) -> dict[str, str]:
    """Return the flags of a member from the role; none for other members."""
    ours = trusted_ca(member.definition or "")  # This check avoids parsing the YAML of our own manifests.
    flags = {} if ours or isinstance(member.flags, Unknown) else member.flags
    return flags if flags.get("cert-file") in member.paths.links else {}


def _hosts_sharing_certificate(members: Iterable[MemberState]) -> list[str]:
    """Return the hosts whose members serve the same certificate, or have it at the role's path."""
    hosts: dict[str, list[str]] = defaultdict(list)
    for member in members:
        file = member.host.files.get(next(iter(member.paths.links)))
        served = member.endpoint.served_client
        if not isinstance(served, Unknown):
            hosts[hashlib.sha256(served).hexdigest()].append(member.name)
        elif file is not None and file.kind == "file" and file.sha256:
            hosts[file.sha256].append(member.name)
    return max(hosts.values(), key=len, default=[])
