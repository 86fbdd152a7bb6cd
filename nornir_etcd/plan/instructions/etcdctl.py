"""Commands of etcdctl with the endpoints and the files that a cluster needs."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.commands import command_line
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.pki.certificate import describe, trust_anchors
from nornir_etcd.plan.desired import Desired


class ControllerFiles(NamedTuple):
    """The paths with which the controller connects: by host, then by etcdctl's option."""

    paths: Mapping[str, Mapping[str, str]] = {}


class Etcdctl(NamedTuple):
    """Where etcdctl runs, and the options with which it reaches the cluster from there."""

    place: str
    options: str

    def command(self, *words: str) -> str:
        """Return a whole command."""
        return f"{command_line('etcdctl', *words)} {self.options}"

    def step(self, *words: str) -> str:
        """Return the step that runs it."""
        return f"on {self.place}, run `{self.command(*words)}`"


def on_controller(members: Sequence[MemberState], desired: Desired) -> Etcdctl:
    """Return etcdctl with the controller's own files."""
    return Etcdctl("the controller", _options(members, desired.get(ControllerFiles).paths.get(members[0].name, {})))


def on_host(member: MemberState, desired: Desired) -> Etcdctl:
    """Return etcdctl on a member's host, which no firewall keeps out; on the controller if the host lacks the files."""
    files = _host_files(member) if member.host.error is None else None
    return on_controller([member], desired) if files is None else Etcdctl(member.name, _options([member], files))


def _options(members: Sequence[MemberState], files: Mapping[str, str]) -> str:
    words = [f"--endpoints={','.join(member.client_url for member in members)}"]
    if members[0].tls("client") == "auto":
        words += ["--insecure-transport=false", "--insecure-skip-tls-verify"]
    return command_line(*words, *(f"--{name}={path}" for name, path in files.items()))


def _host_files(member: MemberState) -> dict[str, str] | None:
    """With authentication, only the controller's certificate is known to name a user who may change members."""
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
