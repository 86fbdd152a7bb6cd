"""Compares what a member's process was started from with what would start now."""

from collections.abc import Iterator
from typing import NamedTuple

from nornir_etcd.etcd.urls import host_in
from nornir_etcd.plan.start import certificates, pod, service
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.settings.addresses import parse_ip
from nornir_etcd.unknown import Unknown

LISTEN_FLAGS = ("listen-peer-urls", "listen-client-urls", "listen-client-http-urls", "listen-metrics-urls")


class StartDifference(NamedTuple):
    """One way in which a member's next start differs from its last start.

    Attributes:
        text: a sentence that describes the difference.
        needs_trial: whether only a trial start can check it. The rules are enough for a file with valid CAs.
    """

    text: str
    needs_trial: bool = True


def differences(start: NextStart) -> list[StartDifference]:
    """Return how a member's next start differs from the start of its running process."""
    changes = [StartDifference(text) for text in (*_definition_differences(start), *_host_differences(start))]
    for file in start.files:
        if not file.stamped_as:
            changes.append(StartDifference(f"{file.path} could not be inspected"))
        elif start.last.has_changed(file.stamped_as) and not certificates.is_served(start, file.path):
            changes.append(
                StartDifference(_change_message(file.path), not certificates.has_valid_cas(start, file.path))
            )
    return changes


def can_listen_at(start: NextStart, host: str) -> bool:
    """Whether etcd could bind to this name or address on the member's host; true if that is not known."""
    addresses = start.member.host.addresses
    address = parse_ip(host)
    if address is None or isinstance(addresses, Unknown) or start.last.rows.first("nonlocal") == "1":
        return True
    return address.is_loopback or address.is_unspecified or address in set(map(parse_ip, addresses))


def _change_message(path: str) -> str:
    return f"{path} has changed since etcd started"


def _definition_differences(start: NextStart) -> Iterator[str]:
    deploy_mode = start.member.deploy_mode
    if start.planned:
        yield f"it gets a new {deploy_mode.noun}"
    yield from map(_change_message, start.changed_sources)
    if deploy_mode.is_run_by_kubelet:
        yield from pod.differences(start)
    elif deploy_mode.unit:
        yield from service.differences(start)


def _host_differences(start: NextStart) -> Iterator[str]:
    last = start.last
    binary = start.binary
    if binary and (last.has_changed(binary) or not last.is_same_file(binary, f"/proc/{last.pid}/exe")):
        yield _change_message(binary)
    for path in start.flags.get("log-outputs", "").split(","):
        if not last.is_contained and (last.lacks(path) or path in last.rows.all("readonly")):
            yield f"its log {path} is missing or not writable"
    urls = [url for flag in LISTEN_FLAGS for url in start.flags.get(flag, "").split(",")]
    for host in map(host_in, urls):
        if not last.rows.first("network") and not can_listen_at(start, host):
            yield f"it listens at {host}, which is no longer an address of the host"
