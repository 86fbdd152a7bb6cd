"""Finds members that stood still or were restarted."""

from collections.abc import Iterator
from itertools import dropwhile

from nornir_etcd.checks.slowness.suspect import Figure, Suspect
from nornir_etcd.model.activity.cluster import ClusterActivity, interval_seconds
from nornir_etcd.model.activity.member import MemberActivity, TimedRequest
from nornir_etcd.model.activity.series import Measurement, at_least, covered_seconds
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import duration, plural

MIN_STALL_SECONDS = 1.0
"""This is etcd's default election timeout: a leader that is silent for so long is replaced."""
SILENCE = Figure(
    "wait for any answer",
    "seconds",
    MIN_STALL_SECONDS,
    lambda member: [Measurement(ping.ended_at, ping.seconds, ping.seconds) for ping in member.pings],
)


def stall_suspects(activity: ClusterActivity, state: ClusterState) -> Iterator[Suspect]:
    """Yield a suspect for each member that was stopped, restarted, paused with its host, or silent."""
    for member in activity.members:
        name = member.name
        silent = covered_seconds(at_least(SILENCE.series(member), MIN_STALL_SECONDS))
        stopped = covered_seconds(at_least(member.host_series(lambda part: part.is_stopped), 1))
        of_watch = f"of {duration(activity.options.seconds)}"
        if stopped and (silent or stopped > interval_seconds(activity.options.seconds) + MIN_STALL_SECONDS / 2):
            lasted = duration(min(stopped, activity.options.seconds))
            message = f"{name} stood still: etcd was stopped or frozen for {lasted} {of_watch}"
            remedy = "find what stops it: SIGSTOP, a debugger, or a tool that pauses containers or freezes cgroups"
            yield Suspect("stopped", (name,), message, remedy, SILENCE, stopped)
        elif member.restarts:
            message = f"{name} stood still: etcd was restarted {plural(member.restarts, 'time')} while it was watched"
            remedy = f"read why in `{state.member(name).deploy_mode.start_log}` there, and run `nornir-etcd verify`"
            yield Suspect("restart", (name,), message, remedy, SILENCE, member.restarts)
        elif silent and (paused := _paused_seconds(activity, member)):
            message = f"{name} stood still: nothing ran on the host for {duration(paused)} {of_watch}"
            remedy = "look for a snapshot or a migration of this machine in the hypervisor's events, and read `dmesg`"
            yield Suspect("silence", (name,), message, remedy, SILENCE, paused)
        elif not member.known_host.intervals and (alone := _seconds_silent_alone(activity, member)):
            message = f"{name} stood still or was cut off: it alone gave no answer for {duration(alone)} {of_watch}"
            remedy = "run `nornir-etcd diagnose` with SSH access to its host, which shows why"
            yield Suspect("silence", (name,), message, remedy, SILENCE, alone)


def _paused_seconds(activity: ClusterActivity, member: MemberActivity) -> float:
    """Return how late the script on the host was, unless etcd ran or waited for a CPU in the meantime."""
    paused = 0.0
    for interval in member.known_host.intervals:
        delay = interval.seconds - interval_seconds(activity.options.seconds)
        awake = (interval.etcd_cores or 0) * interval.seconds + (interval.waiting_seconds or 0)
        if delay >= MIN_STALL_SECONDS and awake < delay / 2:
            paused += delay
    return paused


def _seconds_silent_alone(activity: ClusterActivity, member: MemberActivity) -> float:
    """Return for how long a member was silent while another one answered, so that the controller was not at fault."""
    answers = [ping.ended_at for other in activity.members for ping in other.pings if ping.outcome == "answered"]

    def has_witness(ping: TimedRequest) -> bool:
        middle = ping.ended_at - ping.seconds / 2
        return any(abs(answered_at - middle) < ping.seconds / 4 for answered_at in answers)

    pings = member.pings
    if pings and pings[-1].outcome == "failed":
        # The connection is gone, and later pings fail at once. So the last silence has no known length, and no end.
        pings = list(dropwhile(lambda ping: ping.outcome != "answered", reversed(pings)))
    silences = [ping.seconds for ping in pings if ping.seconds >= MIN_STALL_SECONDS and has_witness(ping)]
    return min(sum(silences), activity.options.seconds) if member.has_answered else 0
