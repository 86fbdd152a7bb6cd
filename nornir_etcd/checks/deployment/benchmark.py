"""Checks the modes and owners of etcd's files against the CIS Kubernetes Benchmark.

The benchmark is stricter than kubeadm, kubespray and `deploy`, so these checks only run on request, and only give
advice. The check `file.mode` reports permissions that really give other users access.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from nornir_etcd.checks import cis
from nornir_etcd.checks.deployment.drift import ROOT
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState, by_kubelet, declared
from nornir_etcd.plan.deployment.ansible_role import present_layout
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.checks.facts import ClusterFacts
    from nornir_etcd.model.observation import FileState

Files = dict[str, "FileState"]
Expectation = tuple[str, str]
"""The number of a recommendation that is not met, and what it expects."""
REMEDY = "if your policy requires it, run chmod or chown, unless etcd could then no longer read or write its files"

check = Checks()


def _is_requested(facts: ClusterFacts, member: str) -> bool:
    """Only if `--check` selects it."""
    return facts.has_selection and declared(facts, member)


def _is_requested_for_pod(facts: ClusterFacts, member: str) -> bool:
    """Only if `--check` selects it, and a kubelet starts the member."""
    return _is_requested(facts, member) and by_kubelet(facts, member)


def _is_requested_for_tls(facts: ClusterFacts, name: str) -> bool:
    """Only if `--check` selects it, and the member has certificate files."""
    member = facts.state.member(name)
    return _is_requested(facts, name) and not {member.tls("client"), member.tls("peer")} <= {"none", "auto"}


@check.member("file.manifest", HOST, "advice", only=_is_requested_for_pod)
def _check_manifest(check: Check, member: MemberState) -> Finding:
    """Does etcd's manifest have the mode and owner of the CIS benchmark?

    Cause: The tool that wrote it, or an editor, has left it readable for others or given it another owner.

    Remedy: Run `chmod 600` and `chown root:root` for it.
    """
    files = _existing_files(check, member, [member.paths.definition])
    return _cis_finding(check, files, [*_mode_faults("1.1.7", files, 0o600), *_owner_faults("1.1.8", files)])


@check.member("file.data", HOST, "advice", only=_is_requested)
def _check_data(check: Check, member: MemberState) -> Finding:
    """Does the data directory have the mode and owner of the CIS benchmark?

    Any user and group other than root count as etcd:etcd. The evidence shows their IDs.

    Cause: kubeadm and `nornir-etcd deploy` run etcd's Pod as root, so root owns its data.

    Remedy: Run `chmod 700` for it. If your policy requires it, create a user etcd, and run `chown etcd:etcd` for it.
    """
    files = _existing_files(check, member, [member.paths.data])
    of_root = {path: state.owner for path, state in files.items() if "0" in state.owner.split(":")}
    owners = [("1.1.12", f"the owner etcd:etcd, found {owner} for {path}") for path, owner in of_root.items()]
    return _cis_finding(check, files, [*_mode_faults("1.1.11", files, 0o700), *owners])


@check.member("file.pki", HOST, "advice", only=_is_requested_for_tls)
def _check_pki(check: Check, member: MemberState) -> Finding:
    """Do etcd's certificates and keys have the modes and owner of the CIS benchmark?

    It covers the files of etcd and of its known clients, not the other files of Kubernetes.

    Cause: The tool that wrote them has set other modes. A service that does not run as root owns its keys.

    Remedy: If your policy requires it, run `chmod 644` for certificates, `chmod 600` for keys and `chown root:root` for
    both, unless etcd's user could then no longer read them. A renewal may set the modes again.
    """
    paths = present_layout(member)
    secret = (*paths.keys, *paths.pairs.values(), *paths.ca_keys.values())
    files = _existing_files(check, member, [paths.etcd, *paths.certificates, *secret])
    certificates = {path: state for path, state in files.items() if path in paths.certificates}
    keys = {path: state for path, state in files.items() if path in secret}
    faults = [
        *_owner_faults("1.1.19", files),
        *_mode_faults("1.1.20", certificates, 0o644),
        *_mode_faults("1.1.21", keys, 0o600),
    ]
    return _cis_finding(check, files, faults)


def _existing_files(check: Check, member: MemberState, paths: Iterable[str]) -> Files:
    """Return the state of those paths that exist, except broken links. Add unreadable paths to `check.doubts`."""
    host = member.host
    check.require(host.error)
    observed = [path for path in paths if path in member.paths.observed]
    if unread := [path for path in observed if path not in host.files]:
        check.maybe(Unknown(f"could not be read: {', '.join(unread)}"))
    return {path: host.files[path] for path in observed if host.has(path) and host.files[path].owner}


def _mode_faults(number: str, files: Files, max_mode: int) -> Iterator[Expectation]:
    if wrong := [f"{state.mode:04o} for {path}" for path, state in files.items() if state.mode & 0o777 & ~max_mode]:
        yield number, f"at most the mode {max_mode:04o}, found {_summarise(wrong)}"


def _owner_faults(number: str, files: Files) -> Iterator[Expectation]:
    if wrong := [f"{state.owner} for {path}" for path, state in files.items() if state.owner != ROOT]:
        yield number, f"the owner root:root, found {_summarise(wrong)}"


def _summarise(differences: list[str]) -> str:
    """Return the first difference and the number of further ones, because kubespray has 20 files.

    The finding's evidence lists all files.
    """
    return differences[0] + (f" (and {len(differences) - 1} more)" if differences[1:] else "")


def _cis_finding(check: Check, files: Files, faults: list[Expectation]) -> Finding:
    if not files:
        return check.unknown("none of the files was found")
    check = check.showing(**{path: f"{state.mode:04o} {state.owner}" for path, state in files.items()})
    if faults:  # For advice, reports show only the remedy, so the remedy repeats the message.
        message = "; ".join(f"CIS {number} expects {expected}" for number, expected in faults)
        return check.advice(message, f"{message}; {REMEDY}", **cis.failing(number for number, _ in faults))
    return check.ok("modes and owners are those of the CIS benchmark")
