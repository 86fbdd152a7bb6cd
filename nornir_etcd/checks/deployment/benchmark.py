"""Do etcd's files have the modes and owners of the CIS Kubernetes Benchmark?

It asks for more than kubeadm, kubespray or deploy set, so these checks only run on request, and only give advice.
`file.mode` reports what lets other users in.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from nornir_etcd.checks.deployment.drift import ROOT
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState, by_kubelet, declared
from nornir_etcd.plan.deployment.ansible_role import present_layout
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.checks.facts import ClusterFacts
    from nornir_etcd.model.observation import FileState

Files = dict[str, "FileState"]
REMEDY = "if your policy requires it, run chmod or chown, as far as etcd's user keeps its access"

check = Checks()


def _requested(facts: ClusterFacts, member: str) -> bool:
    """Only if `--check` selects it."""
    return facts.has_selection and declared(facts, member)


def _requested_for_pod(facts: ClusterFacts, member: str) -> bool:
    """Only if `--check` selects it, and a kubelet starts the member."""
    return _requested(facts, member) and by_kubelet(facts, member)


def _requested_for_tls(facts: ClusterFacts, name: str) -> bool:
    """Only if `--check` selects it, and the member has certificate files."""
    member = facts.state.member(name)
    return _requested(facts, name) and not {member.tls("client"), member.tls("peer")} <= {"none", "auto"}


@check.member("file.manifest", HOST, "advice", only=_requested_for_pod)
def _manifest(check: Check, member: MemberState) -> Finding:
    """Does etcd's manifest have the mode and owner of the CIS benchmark?

    Cause: The tool that wrote it, or an editor, has left it readable for others or given it another owner.

    Remedy: Run `chmod 600` and `chown root:root` for it.
    """
    files = _existing(check, member, [member.paths.definition])
    return _judge(check, files, [*_modes("1.1.7", files, 0o600), *_not_roots("1.1.8", files)])


@check.member("file.data", HOST, "advice", only=_requested)
def _data(check: Check, member: MemberState) -> Finding:
    """Does the data directory have the mode and owner of the CIS benchmark?

    Any user and group other than root count as etcd:etcd. The evidence shows their IDs.

    Cause: kubeadm and `nornir-etcd deploy` run etcd's Pod as root, so root owns its data.

    Remedy: Run `chmod 700` for it. If your policy requires it, create a user etcd, and run `chown etcd:etcd` for it.
    """
    files = _existing(check, member, [member.paths.data])
    of_root = {path: state.owner for path, state in files.items() if "0" in state.owner.split(":")}
    owners = [f"CIS 1.1.12 expects the owner etcd:etcd, found {owner} for {path}" for path, owner in of_root.items()]
    return _judge(check, files, [*_modes("1.1.11", files, 0o700), *owners])


@check.member("file.pki", HOST, "advice", only=_requested_for_tls)
def _pki(check: Check, member: MemberState) -> Finding:
    """Do etcd's certificates and keys have the modes and owner of the CIS benchmark?

    It covers the files of etcd and of its known clients, not the other files of Kubernetes.

    Cause: The tool that wrote them has set other modes. A service that does not run as root owns its keys.

    Remedy: If your policy requires it, run `chmod 644` for certificates, `chmod 600` for keys and `chown root:root` for
    both, unless etcd's user could then no longer read them. A renewal may set the modes again.
    """
    paths = present_layout(member)
    secret = (*paths.keys, *paths.pairs.values(), *paths.ca_keys.values())
    files = _existing(check, member, [paths.etcd, *paths.certificates, *secret])
    certificates = {path: state for path, state in files.items() if path in paths.certificates}
    keys = {path: state for path, state in files.items() if path in secret}
    faults = [*_not_roots("1.1.19", files), *_modes("1.1.20", certificates, 0o644), *_modes("1.1.21", keys, 0o600)]
    return _judge(check, files, faults)


def _existing(check: Check, member: MemberState, paths: Iterable[str]) -> Files:
    """Return the files that exist. One that could not be read is a doubt, and a broken link has no owner."""
    host = member.host
    check.require(host.error)
    observed = [path for path in paths if path in member.paths.observed]
    if unread := [path for path in observed if path not in host.files]:
        check.maybe(Unknown(f"could not be read: {', '.join(unread)}"))
    return {path: host.files[path] for path in observed if host.has(path) and host.files[path].owner}


def _modes(number: str, files: Files, most: int) -> Iterator[str]:
    if wrong := [f"{state.mode:04o} for {path}" for path, state in files.items() if state.mode & 0o777 & ~most]:
        yield f"CIS {number} expects at most the mode {most:04o}, found {_first(wrong)}"


def _not_roots(number: str, files: Files) -> Iterator[str]:
    if wrong := [f"{state.owner} for {path}" for path, state in files.items() if state.owner != ROOT]:
        yield f"CIS {number} expects the owner root:root, found {_first(wrong)}"


def _first(differences: list[str]) -> str:
    """Return the first difference, and count the others: kubespray has 20 files. The evidence has them all."""
    return differences[0] + (f" (and {len(differences) - 1} more)" if differences[1:] else "")


def _judge(check: Check, files: Files, faults: list[str]) -> Finding:
    if not files:
        return check.unknown("none of the files was found")
    check = check.showing(**{path: f"{state.mode:04o} {state.owner}" for path, state in files.items()})
    if faults:  # the terminal shows only the remedy of an advice
        message = "; ".join(faults)
        return check.advice(message, f"{message}; {REMEDY}")
    return check.ok("modes and owners are those of the CIS benchmark")
