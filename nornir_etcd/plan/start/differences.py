"""Compares what a member's process was started from with what would start now."""

from collections.abc import Iterator
from typing import NamedTuple

from nornir_etcd.etcd.urls import host_in
from nornir_etcd.plan.start import certificates, pod, service
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.settings.addresses import ip
from nornir_etcd.unknown import Unknown

LISTEN_FLAGS = ("listen-peer-urls", "listen-client-urls", "listen-client-http-urls", "listen-metrics-urls")


class Difference(NamedTuple):
    """One way in which the next start differs from the last one.

    Attributes:
        text: what differs, as a sentence.
        needs_trial: whether only a trial can judge it. The rules are enough for a file with valid CAs.
    """

    text: str
    needs_trial: bool = True


def differences(start: NextStart) -> list[Difference]:
    """Return what differs; nothing if the running process proves the next start."""
    found = [Difference(text) for text in (*_of_the_definition(start), *_of_the_host(start))]
    for file in start.files:
        if not file.stamped_as:
            found.append(Difference(f"{file.path} could not be inspected"))
        elif start.last.has_changed(file.stamped_as) and not certificates.is_served(start, file.path):
            found.append(Difference(_changed(file.path), not certificates.has_valid_cas(start, file.path)))
    return found


def can_listen_at(start: NextStart, host: str) -> bool:
    """Whether a host name or an address may be one of the member's host."""
    addresses = start.member.host.addresses
    address = ip(host)
    if address is None or isinstance(addresses, Unknown) or start.last.rows.first("nonlocal") == "1":
        return True
    return address.is_loopback or address.is_unspecified or address in set(map(ip, addresses))


def _changed(path: str) -> str:
    return f"{path} has changed since etcd started"


def _of_the_definition(start: NextStart) -> Iterator[str]:
    form = start.member.form
    if start.planned:
        yield f"it gets a new {form.noun}"
    yield from map(_changed, start.changed_sources)
    if form.is_watched:
        yield from pod.differences(start)
    elif form.unit:
        yield from service.differences(start)


def _of_the_host(start: NextStart) -> Iterator[str]:
    last = start.last
    program = start.program
    if program and (last.has_changed(program) or not last.is_same_file(program, f"/proc/{last.pid}/exe")):
        yield _changed(program)
    for path in start.flags.get("log-outputs", "").split(","):
        if not last.is_contained and (last.lacks(path) or path in last.rows.all("readonly")):
            yield f"its log {path} is missing or not writable"
    urls = [url for flag in LISTEN_FLAGS for url in start.flags.get(flag, "").split(",")]
    for host in map(host_in, urls):
        if not last.rows.first("network") and not can_listen_at(start, host):
            yield f"it listens at {host}, which is no longer an address of the host"
