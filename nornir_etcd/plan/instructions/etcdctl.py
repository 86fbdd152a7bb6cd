"""Builds etcdctl command lines with the endpoints and TLS files that a cluster needs."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.commands import command_line
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.pki.certificate import describe, trust_anchors
from nornir_etcd.plan.desired import DesiredState


class ControllerFiles(NamedTuple):
    """The paths of the controller's TLS files, by host and then by the name of etcdctl's option."""

    paths: Mapping[str, Mapping[str, str]] = {}


class Etcdctl(NamedTuple):
    """The machine on which the operator runs etcdctl, and the options that reach the cluster from there."""

    machine: str
    options: str

    def command(self, *words: str) -> str:
        """Return the etcdctl command line with these arguments and the connection options."""
        return f"{command_line('etcdctl', *words)} {self.options}"

    def step(self, *words: str) -> str:
        """Return the instruction "on HOST, run ..." for etcdctl with these arguments."""
        return f"on {self.machine}, run `{self.command(*words)}`"


def etcdctl_on_controller(members: Sequence[MemberState], desired: DesiredState) -> Etcdctl:
    """Return an `Etcdctl` that reaches the members from the controller, with the controller's TLS files."""
    return Etcdctl("the controller", _options(members, desired.get(ControllerFiles).paths.get(members[0].name, {})))


def etcdctl_on_host(member: MemberState, desired: DesiredState) -> Etcdctl:
    """Return an `Etcdctl` for a member's host, or for the controller if the host lacks suitable TLS files.

    The host is preferred because no firewall is in the way there.
    """
    files = _host_files(member) if member.host.error is None else None
    return (
        etcdctl_on_controller([member], desired) if files is None else Etcdctl(member.name, _options([member], files))
    )


def _options(members: Sequence[MemberState], files: Mapping[str, str]) -> str:
    words = [f"--endpoints={','.join(member.client_url for member in members)}"]
    if members[0].tls("client") == "auto":
        words += ["--insecure-transport=false", "--insecure-skip-tls-verify"]
    return command_line(*words, *(f"--{name}={path}" for name, path in files.items()))


def _host_files(member: MemberState) -> dict[str, str] | None:
    """Return the TLS files that etcdctl can use on a member's host, by option; None if there are no suitable ones.

    With authentication enabled, only the controller's certificate is known to name a user who may change members.
    """
    paths = member.paths
    if member.tls("client") in {"none", "auto"}:
        return {}
    if not _is_trusted(member, paths.certificate, "serverAuth") or member.endpoint.auth is True:
        return None
    if member.tls("client") == "server":
        return {"cacert": paths.trusted_ca}
    for certificate, key in reversed(paths.pairs.items()):
        if _is_trusted(member, certificate, "clientAuth"):
            return {"cacert": paths.trusted_ca, "cert": certificate, "key": key}
    return None


def _is_trusted(member: MemberState, path: str, usage: str) -> bool:
    pem = member.host.texts.get(path, "").encode()
    ca = member.host.texts.get(member.paths.trusted_ca, "").encode()
    with suppress(PkiError):
        return usage in describe(pem).usages and bool(trust_anchors(pem, ca))
    return False
