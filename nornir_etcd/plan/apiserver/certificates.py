"""Plans the etcd certificates for the API servers on the members' hosts.

If a host runs an API server, it gets a client certificate. Only a CA rotation changes its manifest. An API server reads
its trusted etcd CA only when it starts (clientv3's TLSInfo in k8s.io/apiserver/pkg/storage), but its certificate at
every connection.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.model.apiserver import ApiServer, expected_flags, mounts_at_same_path
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.paths import CERTIFICATE_MODE, KEY_MODE, Layout
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.leaf import LeafRequest, apiserver_request
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.endpoints import uses_this_cluster
from nornir_etcd.plan.apiserver.reliance import apiserver_on, unknown_apiserver_reason
from nornir_etcd.plan.step import Step
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.pki.store_content import Pair, StoreContent


class ApiServers(NamedTuple):
    """The API servers that a CA rotation affects.

    Attributes:
        hosts: the hosts with an API server that uses this etcd and can be changed.
        restarts: the steps that restart them with the current CAs, in one wave for each API server.
        unready: one line for each reason why an API server cannot be changed.
        with_other_cas: those of `hosts` whose API server is known to have started with other CAs than the current ones.
    """

    hosts: tuple[str, ...]
    restarts: tuple[tuple[Step, ...], ...]
    unready: tuple[str, ...]
    with_other_cas: tuple[str, ...]


def client_certificate_request(member: Member) -> LeafRequest:
    """Return the expected client certificate for the API server on a member's host."""
    return apiserver_request(member.settings.etcd_cert_days, member.settings.etcd_key_type)


def plan_apiserver_files(member: MemberState, store: StoreContent, *, new: bool) -> list[Step]:
    """Return the step that copies the API server's client certificate to a member's host, if anything differs.

    Args:
        member: the member on the same host.
        store: the CAs and certificates in the controller's folder.
        new: whether a new certificate is issued first.
    """
    paths = member.paths
    pair = store.apiservers.get(member.name)
    by_path = apiserver_file_differences(paths, pair, member.host) if pair is not None else {}
    differences = [f"{path} {text}" for path, text in by_path.items()]
    if new:
        differences.insert(0, "a new client certificate for the API server")
    if not differences:
        return []
    return [Step(member.name, Action.PLACE_APISERVER_FILES, "; ".join(differences))]


def plan_apiserver_rotation(state: ClusterState, store: StoreContent, scope: Collection[str]) -> ApiServers:
    """Return the steps that make API servers use the currently trusted CAs, if their manifests differ."""
    hosts = []
    restarts = []
    unready = []
    with_other_cas = []
    for member in state.members:
        apiserver = apiserver_on(member)
        if isinstance(apiserver, Unknown):
            unready.append(f"{member.name}: kube-apiserver: {unknown_apiserver_reason(member, apiserver)}")
        elif apiserver is not None and uses_this_cluster(member, apiserver, state):
            if reasons := obstacles(apiserver, member.paths, member.host):
                unready += [f"{member.name}: kube-apiserver: {reason}" for reason in reasons]
                continue
            hosts.append(member.name)
            if apiserver.trusted_ca not in {"", _digest_of_cas(store)}:
                with_other_cas.append(member.name)
            if member.name in scope and (difference := _restart_reason(member, apiserver, store)):
                restarts.append((Step(member.name, Action.REPLACE_APISERVER, f"the API server: {difference}"),))
    return ApiServers(tuple(hosts), tuple(restarts), tuple(unready), tuple(with_other_cas))


def _digest_of_cas(store: StoreContent) -> str:
    return hashlib.sha256(store.trusted or b"").hexdigest()


def _restart_reason(member: MemberState, apiserver: ApiServer, store: StoreContent) -> str:
    flags = expected_flags(member.paths)
    differing = [f"--{name} will be {path}" for name, path in flags.items() if apiserver.files[name] != path]
    if apiserver.trusted_ca != _digest_of_cas(store):
        differing.append("it must restart to trust the current CAs")
    return "; ".join(differing)


def obstacles(apiserver: ApiServer, paths: Layout, host: HostObservation) -> list[str]:
    """Return why the API server on a host could not start with `expected_flags`: a short text for each reason."""
    reasons = []
    for name, path in expected_flags(paths).items():
        if apiserver.files.get(name) != path and not mounts_at_same_path(apiserver, path):
            reasons.append(f"{path} is not mounted into its container")
        if not host.has(path):
            reasons.append(f"{path} is {'absent' if host.lacks(path) else 'of unknown state'}")
    if apiserver.user:
        reasons.append(f"it runs as user {apiserver.user}, who cannot read {paths.apiserver_key}")
    return reasons


def apiserver_file_differences(paths: Layout, pair: Pair, host: HostObservation) -> dict[str, str]:
    """Return, by path, how the API server's key and certificate on a host differ from those on the controller."""
    differences = {
        path: path_difference(host, path, content, mode) for path, content, mode in client_files(paths, pair)
    }
    return {path: text for path, text in differences.items() if text}


def path_difference(host: HostObservation, path: str, content: bytes | None, mode: int) -> str:
    """Return how a path on a host differs from the expected state; empty if it does not.

    If `content` is None, any content is accepted.
    """
    if not host.has(path):
        return "is absent"
    file = host.files[path]
    if content is not None and file.sha256 != hashlib.sha256(content).hexdigest():
        return "differs"
    return f"has mode {file.mode:04o}, expected {mode:04o}" if file.mode != mode else ""


def client_files(paths: Layout, pair: Pair) -> list[tuple[str, bytes | None, int]]:
    """Return path, content and mode of the API server's key and certificate. A key that stays has no content."""
    files = (
        (paths.apiserver_key, pair.key, KEY_MODE),
        (paths.apiserver_certificate, pair.certificate, CERTIFICATE_MODE),
    )
    return [(path, content, mode) for path, content, mode in files if content is not None or pair.is_installed]
