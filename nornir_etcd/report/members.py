"""Creates the rows of the report's member table from an observation."""

from collections.abc import Collection, Iterator, Mapping
from datetime import datetime
from typing import Any

from nornir_etcd.etcd.answers import MemberStatus, Metrics
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.kubespray import leftover_certificates
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import ClusterState, cluster_state, is_healthy, outsiders
from nornir_etcd.pki.certificate import CertificateInfo, days_left, describe, split_certificates
from nornir_etcd.report.disk_counters import disk_counters
from nornir_etcd.report.model import CertificateReport, MemberReport
from nornir_etcd.report.usage.clients import member_usage
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown


def member_reports(
    cluster: Cluster,
    observation: ClusterObservation | None,
    *,
    changed: Collection[str],
    now: datetime,
    error: str = "",
) -> list[MemberReport]:
    """Return one row for each member in the inventory, even if nothing is known about it.

    Args:
        cluster: the cluster.
        observation: the latest observation; None if the run ended before there was one.
        changed: the hosts that the run has changed.
        now: the controller's time.
        error: why there is no observation.
    """
    if observation is None:
        return [MemberReport(name=member.name, address=member.address, ssh=error) for member in cluster.members]
    state = cluster_state(cluster, observation)
    return [_member_report(member, state, changed=member.name in changed, now=now) for member in state.members]


def connection_notes(observation: ClusterObservation) -> list[str]:
    """Return a note with the members that were reached through SSH; none if there are no such members."""
    names = ", ".join(name for name, endpoint in observation.endpoints.items() if endpoint.via == "ssh")
    return [f"etcd was asked through the host's SSH session: {names} (etcd_via)"] if names else []


def _member_report(member: MemberState, state: ClusterState, *, changed: bool, now: datetime) -> MemberReport:
    host = member.host
    endpoint = member.endpoint
    status = member.status
    container = member.host.container
    metrics = _known_or_none(endpoint.metrics) or Metrics()
    hash_kv = _known_or_none(endpoint.hash)
    fsync = _known_or_none(metrics.wal_fsync)
    commit = _known_or_none(metrics.backend_commit)
    offset = _known_or_none(member.host_details.offset)
    served = next(iter(_certificate_infos(_known_or_none(endpoint.served_client) or b"")), None)
    # If two clusters run on the hosts and it is unclear which is the right one, every member's health is unknown.
    cluster_ids = {other.status.cluster_id for other in state.members if other.status}
    outsider_names = {other.name for other in outsiders(state)}
    is_unclear = state.cluster.declared and len(cluster_ids) > 1 and not outsider_names
    was_not_asked = endpoint.via == "ssh" and endpoint.blind is not None
    is_unknown = is_unclear or (status is None and (endpoint.client_port is True or was_not_asked))
    fields: dict[str, Any] = {}
    if status:
        names = ("version", "db_size", "db_size_in_use", "raft_term", "raft_index", "raft_applied_index")
        fields |= {name: getattr(status, name) for name in names}
        fields |= {"member_id": hexadecimal(status.member_id), "role": _role(status)}
        quota = _known_or_none(member.quota)
        fields |= {"db_quota": quota if quota and quota > 0 else None}
    if container:
        fields |= {"container": container.id[:13], "container_state": container.state, "restarts": container.attempt}
    if hash_kv:
        fields |= {"hash": hexadecimal(hash_kv.hash), "hash_revision": hash_kv.revision}
    return MemberReport(
        name=member.name,
        address=member.address,
        ssh=host.error.reason if host.error else "ok",
        changed=changed,
        healthy=None if is_unknown else is_healthy(endpoint) and member.name not in outsider_names,
        certificate_days_left=days_left(served, now) if served else None,
        certificates=list(_certificates(member, leftover_certificates(state))),
        read_seconds=_known_or_none(endpoint.read_seconds),
        alarms=_alarms(member, state),
        leader_changes=_known_or_none(metrics.leader_changes),
        wal_fsync_p99_seconds=fsync.seconds if fsync else None,
        backend_commit_p99_seconds=commit.seconds if commit else None,
        disk_window_seconds=max((quantile.window for quantile in (fsync, commit) if quantile), default=0.0),
        clock_offset_seconds=(offset.low + offset.high) / 2 if offset else None,
        image=_image(member),
        disk_counters=disk_counters(metrics.scrape),
        usage=member_usage(member.name, metrics.scrape) if metrics.scrape else None,
        deployed=_is_deployed(member, state),
        **fields,
    )


def _is_deployed(member: MemberState, state: ClusterState) -> bool | None:
    """Return whether a member exists, or None if that is unknown. A listed member exists even without its files."""
    if member.status or member.entry or member.has_data:
        return True
    data = _known_or_none(member.host.data)
    is_empty = member.lacks_definition and data is not None and data.state in {"absent", "empty", "guard"}
    is_silent = member.host.container is None and member.endpoint.client_port is not True
    read = (other for other in state.members if other.host.error is None)
    is_new = state.phase == "live" or all(other.lacks_definition and not other.has_data for other in read)
    return False if is_empty and is_silent and is_new else None


def _known_or_none[T](value: Maybe[T]) -> T | None:
    return None if isinstance(value, Unknown) else value


def _role(status: MemberStatus) -> str:
    if status.is_learner:
        return "learner"
    return "leader" if status.leader == status.member_id else "follower"


def controller_certificates(files: Mapping[str, bytes]) -> list[CertificateReport]:
    """Return every certificate in the controller's files. Unreadable files are skipped: checks report them.

    Args:
        files: the PEM content of each file, by path.
    """
    return [certificate for path, pem in files.items() for certificate in _certificate_reports(path, pem, {})]


def _certificates(member: MemberState, unused: Collection[str]) -> Iterator[CertificateReport]:
    """Yield the certificates that a member serves, then those in its files, except for the paths in `unused`."""
    client = _known_or_none(member.endpoint.served_client) or b""
    peer = _known_or_none(member.endpoint.served_peer) or b""
    client_port = member.client_port
    peer_port = member.peer_port or 0
    yield from _certificate_reports("client", client, {client_port: client})
    yield from _certificate_reports("peer", peer, {peer_port: peer})
    for path in member.paths.certificates:
        if path in unused:
            continue
        pem = member.host.texts.get(path, "").encode()
        yield from _certificate_reports(path, pem, {client_port: client, peer_port: peer})


def _certificate_reports(place: str, pem: bytes, served: Mapping[int, bytes]) -> Iterator[CertificateReport]:
    """Yield every certificate in a PEM text. A CA file may contain two."""
    names = ("subject", "issuer", "serial", "not_before", "not_after", "is_ca")
    for info in _certificate_infos(pem):
        yield CertificateReport(
            **{name: getattr(info, name) for name in names},
            place=place,
            sans=[*info.dns_names, *info.ip_addresses],
            usages=list(info.usages),
            served=[port for port, leaf in served.items() if info in _certificate_infos(leaf)[:1]],
        )


def _certificate_infos(pem: bytes) -> list[CertificateInfo]:
    """Return the certificates in a PEM text. Unreadable text gives an empty list: checks report that problem."""
    try:
        return [describe(certificate) for certificate in split_certificates(pem)]
    except PkiError:
        return []


def _alarms(member: MemberState, state: ClusterState) -> list[str]:
    """Return the member's alarms, reported by any endpoint."""
    ids = (member.entry and member.entry.id, member.status and member.status.member_id)
    answers = [_known_or_none(endpoint.alarms) or () for endpoint in state.observation.endpoints.values()]
    return sorted({alarm.kind for alarms in answers for alarm in alarms if alarm.member_id in ids})


def _image(member: MemberState) -> str:
    """Return the tag of the container's image (the expected one if there are several), otherwise its digest."""
    container = member.host.container
    expected = member.settings.etcd_image
    if container is None:
        return ""
    if member.host.images is NOT_READ:
        return container.image
    if member.paths.foreign and member.deploy_mode.uses_host_binaries:
        # Another tool's binary counts as the expected image, but does not come from it: see `with_binary_as_image`.
        return container.image or container.image_id
    images = _known_or_none(member.host.images) or {}
    if images.get(expected) == container.image_id:
        return expected
    tags = (tag for tag, image_id in images.items() if image_id == container.image_id)
    return container.image or next(tags, container.image_id)
