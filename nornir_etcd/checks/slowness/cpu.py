"""Finds members that wait for a CPU: because of their own limit, the hypervisor, or other processes."""

from collections.abc import Iterator

from nornir_etcd.checks.slowness.suspect import Figure, Suspect, process_label, quantity
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.member import MemberActivity
from nornir_etcd.model.activity.series import mean
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import plural

THROTTLED = Figure(
    "time at the CPU limit", "share", 0.25, lambda member: member.host_series(lambda part: part.throttled_share)
)
STEAL = Figure("stolen CPU time", "share", 0.2, lambda member: member.host_series(lambda part: part.steal_share))
WAITING = Figure(
    "threads that wait for a CPU", "count", 0.3, lambda member: member.host_rate(lambda part: part.waiting_seconds)
)
MIN_NEIGHBOUR_CORES = 0.5
MIN_BUSY_SHARE = 0.5


def cpu_suspects(activity: ClusterActivity, _state: ClusterState) -> Iterator[Suspect]:
    """Yield the suspects of all three kinds."""
    for member, share in THROTTLED.excesses(activity):
        cores = member.known_host.cpu_limit_cores
        unit = "CPU" if cores == 1 else "CPUs"
        limit = f"its limit of {cores:.2g} {unit}" if cores else "its limit"
        yield Suspect(
            "cpu_limit",
            (member.name,),
            f"CPU limit on {member.name}: etcd is throttled at {limit} for {quantity(share, 'share')} of the time",
            "remove the limit: resources.limits.cpu of its Pod, or CPUQuota of its unit or slice",
            THROTTLED,
            share,
            THROTTLED.comparison(activity),
        )
    for member, share in STEAL.excesses(activity):
        yield Suspect(
            "steal",
            (member.name,),
            f"CPU steal on {member.name}: the hypervisor withholds {quantity(share, 'share')} of the CPU time",
            "give this machine dedicated CPUs, or move it to a less busy hypervisor",
            STEAL,
            share,
            STEAL.comparison(activity),
            stands_out=STEAL.stands_out(activity, member),
            needs_symptom=True,
        )
    for member, threads in WAITING.excesses(activity):
        yield _busy_cpu(activity, member, threads)


def _busy_cpu(activity: ClusterActivity, member: MemberActivity, threads: float) -> Suspect:
    host = member.known_host
    own_cores = host.etcd.cores if host.etcd else 0
    waits = f"on average {threads:.1f} threads of etcd wait for a CPU"
    evidence = WAITING.comparison(activity) | {"etcd uses": f"{own_cores:.2f} CPUs"}
    if busy_share := mean(member.host_series(lambda part: part.busy_share)):
        evidence["the host uses"] = f"{busy_share * host.cores:.1f} of {plural(host.cores, 'CPU')}"
    if own_cores >= host.cores / 2:
        load = f"etcd itself uses {own_cores:.1f} of {plural(host.cores, 'CPU')}"
    elif busy_share and busy_share >= MIN_BUSY_SHARE:
        load = "the machine is busy"
    else:
        load = "the CPUs on which etcd runs are busy"
    suspect = Suspect(
        "busy_cpu",
        (member.name,),
        f"too little CPU on {member.name}: {load}, and {waits}",
        "give the host more CPUs, or reserve some for etcd",
        WAITING,
        threads,
        evidence,
        stands_out=WAITING.stands_out(activity, member),
        needs_symptom=True,
    )
    neighbour = max(host.others, key=lambda process: process.cores, default=None)
    if neighbour is None or neighbour.cores < max(MIN_NEIGHBOUR_CORES, own_cores):
        return suspect
    load = f"{process_label(neighbour)} uses {neighbour.cores:.1f} of {plural(host.cores, 'CPU')}"
    return suspect._replace(
        mechanism="cpu_neighbour",
        message=f"too little CPU on {member.name}: {load}, and {waits}",
        remedy=f"limit {neighbour.name}, move it to another host, or reserve CPUs for etcd",
    )
