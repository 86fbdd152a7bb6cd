"""Reads a host over SSH, in one round trip."""

import logging
import secrets
import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from nornir.core.task import Result, Task

from nornir_etcd.etcd import versions
from nornir_etcd.exceptions import AuthenticationFailed, HostKeyUnknown, HostRefused, NornirEtcdError
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.in_place import newest_tag, settings_as_found
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import MAX_CLOCK_OFFSET_SECONDS, ClockOffset, HostObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.observe.attempts import read_host_and_try_ports
from nornir_etcd.observe.handshakes import read_host_and_try_peers
from nornir_etcd.observe.scripts.certificates import parse_search, searching_script
from nornir_etcd.observe.scripts.preflight import clock_offset
from nornir_etcd.observe.scripts.survey import READ_CLOCK, Survey
from nornir_etcd.ssh.compressed import run_compressed
from nornir_etcd.ssh.result import CompletedScript
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.unknown import Unknown, read_or_unknown
from nornir_etcd.util.escape import escape_controls

logger = logging.getLogger(__name__)

MAX_CLOCK_READINGS = 8
CLOCK_PAUSE_SECONDS = 0.15
"""The pause between the repeated readings of a host's clock, which are needed if its offset is too imprecise.

A busy machine answers late. busybox's date prints only whole seconds, so readings at different fractions of a second
narrow the offset down.
"""


def observe_host(task: Task, cluster: Cluster, facts: Fact = Fact.INSTALLED, further: Sequence[str] = ()) -> Result:
    """Read the host over SSH, in one round trip.

    Args:
        task: the Nornir task.
        cluster: the host's cluster, as `nornir_etcd.clusters_in` gives it.
        facts: what to read besides that which every observation has.
        further: addresses of peers to probe besides those in the inventory.

    Returns:
        A `HostObservation`. If the host does not answer, its `error` has the reason.
    """
    member = cluster.member(task.host.name)
    peers = [peer.address for peer in cluster.members if peer != member] + list(further)
    runtime = member.deploy_mode.runtime
    token = secrets.token_hex(8)
    if cluster.managed:  # No package manager has installed the files of such a cluster.
        facts &= ~Fact.PACKAGES
    survey = Survey(layout(member.settings), runtime, token, member.address, peers, facts)
    read = partial(_read_host, task, survey)
    if Fact.EXPOSURE in facts:
        read = partial(read_host_and_try_ports, task, member, read)
    try:
        host = read_host_and_try_peers(task, cluster, read) if Fact.HANDSHAKES | Fact.PEERS in facts else read()
    except NornirEtcdError as error:
        logger.warning("%s", escape_controls(str(error)))
        refusal = error if isinstance(error, (AuthenticationFailed, HostKeyUnknown)) else None
        unread = HostObservation(member.name, Unknown(str(error)), refusal, refuses_ssh=isinstance(error, HostRefused))
        unread = replace(unread, failure=Refusal.of("host.unreadable", error, member.name))
        return Result(task.host, result=unread, severity_level=logging.DEBUG)
    return Result(task.host, result=with_binary_as_image(host, member), severity_level=logging.DEBUG)


def _read_host(task: Task, survey: Survey) -> HostObservation:
    timeout = survey.paths.deploy_mode.settings.etcd_host_timeout
    done = run_compressed(
        partial(_run_reading_script, task, purpose="inspect the host", timeout=timeout), searching_script(survey)
    )
    times = (time.time() - done.seconds, time.time())
    host = replace(parse_search(survey, task.host.name, done.stdout, times), sudo_seconds=done.sudo_seconds)
    details = host.host_details
    if not isinstance(details, Unknown) and isinstance(details.offset, ClockOffset):
        host = replace(host, host_details=details._replace(offset=_refine_clock_offset(task, details.offset, timeout)))
    return host


def with_binary_as_image(host: HostObservation, member: Member) -> HostObservation:
    """Return the observation with an etcd binary that another tool has installed listed as the expected image.

    The binary must have the expected release. It is still on the host if the service was moved to a static Pod.
    """
    paths = layout(member.settings)
    container = host.container
    if not (paths.foreign and paths.deploy_mode.uses_host_binaries) or isinstance(host.images, Unknown):
        return host
    state = MemberState.of(member, host)
    settings = settings_as_found(member, state.last_definition, newest_tag([state]))
    images = dict(host.images)
    if container and container.image_id and not state.other_release:  # Only a running binary has a digest.
        images[image_of(host.texts.get(paths.definition, "")) or settings.etcd_image] = container.image_id
    release = versions.version_or_none(settings.etcd_version)
    binaries = [image for name, image in images.items() if versions.version_or_none(name.rpartition(":")[2]) == release]
    if not binaries:
        return host
    host = replace(host, images=host.images | {settings.etcd_image: binaries[-1]})
    details = host.host_details
    if isinstance(details, Unknown) or isinstance(details.digests, Unknown):
        return host
    digests = details.digests | {settings.etcd_image: frozenset({binaries[-1]})}
    return replace(host, host_details=details._replace(digests=digests))


def _run_reading_script(task: Task, script: str, purpose: str, timeout: float, **options: Any) -> CompletedScript:
    run = partial(run_script, task.host, task.nornir.config, script, deadline=timeout, check=False)
    with add_timeout_remedy():
        return run(purpose=purpose, **options)


def _refine_clock_offset(task: Task, offset: ClockOffset, timeout: float) -> ClockOffset:
    """Read the host's clock again until its offset is clearly within or beyond the limit. This is rarely needed."""
    for _ in range(MAX_CLOCK_READINGS):
        if offset.most <= MAX_CLOCK_OFFSET_SECONDS or offset.least > MAX_CLOCK_OFFSET_SECONDS:
            break
        time.sleep(CLOCK_PAUSE_SECONDS)
        done = read_or_unknown(
            lambda: _run_reading_script(task, READ_CLOCK, "read the host's clock", timeout, as_root=False)
        )
        if isinstance(done, Unknown):
            break
        clock = done.stdout.decode(errors="replace")
        reading = clock_offset(clock, clock, (time.time() - done.seconds, time.time()))
        offset = offset if isinstance(reading, Unknown) else offset.narrowed(reading)
    return offset
