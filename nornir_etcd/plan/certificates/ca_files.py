"""Decides which CA files must be written on the hosts of a cluster that another tool built."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.expired_ca import cas_in, with_newest_versions
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.certificates.judgement import ca_path, certificate_path, checked_ports, is_missing, signing_ca


class CaFile(NamedTuple):
    """The content that a CA file on a host must get, and why."""

    content: bytes
    reason: str


def is_new(member: MemberState) -> bool:
    """Whether a host has not been a member yet: it lacks a server or peer certificate, and has no definition."""
    served = (member.paths.certificate, member.paths.peer_certificate)
    return any(map(member.host.lacks, served)) and member.lacks_definition


def expected_ca_files(member: MemberState, state: ClusterState, store: StoreContent) -> dict[str, CaFile]:
    """Return the CA files to write on a host, by path: those that are missing or overwritten, or have expired."""
    now = datetime.fromtimestamp(state.observation.taken_at, tz=UTC)
    in_store = cas_in(store.known)
    files = {}
    for path, (content, reason) in _present_or_restored(member, state, store):
        newest = with_newest_versions(content, in_store, now)
        if reason or newest != content:
            files[path] = CaFile(newest, f"{path} {reason or 'has the CA that has expired'}")
    return files


def with_expected_cas(state: ClusterState, store: StoreContent) -> ClusterState:
    """Return the state as it is once the CA files are written. A certificate is not to blame for a wrong CA file."""
    members = []
    for member in state.members:
        files = expected_ca_files(member, state, store)
        texts = member.host.texts | {path: file.content.decode() for path, file in files.items()}
        members.append(replace(member, host=replace(member.host, texts=texts)) if files else member)
    return replace(state, members=tuple(members))


def _present_or_restored(member: MemberState, state: ClusterState, store: StoreContent) -> Iterator[tuple[str, CaFile]]:
    """Yield each CA file with its present content and no reason, or with the content that repairs it."""
    known = b"".join(store.known)
    for port in checked_ports(member):
        path = ca_path(member, port)
        present = member.host.texts.get(path, "").encode()
        leaf = member.host.texts.get(certificate_path(member, port), "").encode()
        others = [other.host.texts.get(ca_path(other, port), "").encode() for other in state.members]
        others = [text for text in others if cas_in([text])]
        # If all hosts have another CA, somebody is replacing it. One host alone may just have got a wrong file.
        fitting = next((text for text in others if signing_ca(signing_ca(leaf, text), known)), b"")
        if is_missing(member, path) or (path in member.host.texts and not cas_in([present])):
            if content := fitting or next(iter(others), b"") or signing_ca(leaf, known):
                yield path, CaFile(content, "is absent" if is_missing(member, path) else "has no readable certificate")
        elif present and fitting and not signing_ca(leaf, present):
            yield path, CaFile(fitting, "is not the CA of this member and of the others")
        else:
            yield path, CaFile(present, "")
