"""Is the host fit to run its member: clock, space, kubelet, ports?"""

import posixpath

from nornir_etcd.checks.hosts import fitness, kubelet, network
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState, by_kubelet
from nornir_etcd.report.figures import size

check = Checks()
SLOW_SUDO = 2.0
"""Seconds for each command that are worth an advice: our own choice."""
CLOCK_RULE = "etcd warns of more than 1 s between peers (maxClockDifference, rafthttp/probing_status.go)"
WAL_SEGMENT = 64 * fitness.MIB
"""Bytes that etcd allocates at once for its WAL (SegmentSizeBytes,
https://github.com/etcd-io/etcd/blob/v3.5.16/server/storage/wal/wal.go). A member needs several of them to start
(etcd_free_data_bytes). A running member already has them, and only needs the next one."""

LEFTOVERS = 100 * fitness.MIB
"""Bytes above which copies that kubeadm has left are worth a warning: our own choice."""

# Preflight runs the same checks before a change.
check.member("host.clock", HOST, "warning", rule=CLOCK_RULE)(fitness.judge_clock)


@check.member(
    "host.sudo", HOST, "advice", only=lambda facts, name: facts.state.member(name).host.sudo_seconds > SLOW_SUDO
)
def _sudo(check: Check, member: MemberState) -> Finding:
    """Does sudo start commands quickly?"""
    seconds = f"{member.host.sudo_seconds:.0f} s for each command"
    remedy = f"find out why sudo takes {seconds}: its PAM modules, directory service or DNS on the host"
    return check.measuring("time of sudo").advice(f"sudo takes {seconds}, and so every run is slow", remedy)


@check.member("host.space", HOST, "critical", settings=fitness.SPACE_SETTINGS)
def _space(check: Check, member: MemberState) -> Finding:
    """Is there enough space for the WAL, for etcd's files, and for the database to grow?

    Only the data directory can be critical: if a member cannot write its WAL, it exits at once.
    """
    data = member.paths.data
    settings = member.settings
    expected = dict.fromkeys(member.paths.volumes, settings.etcd_free_config_bytes)
    expected[data] = min(WAL_SEGMENT, settings.etcd_free_data_bytes)
    check, short = fitness.short_of_space(check, member, expected)
    if data in short:
        remedy = fitness.space_remedy(member, short, "delete files there: etcd stops when it cannot write its WAL")
        return check.measuring(f"space in {data}").critical(f"too little space: {short[data]}", remedy)
    if short:
        remedy = fitness.space_remedy(member, short, "delete files there: certificates could not be renewed")
        return check.measuring(f"space in {', '.join(short)}").warning(
            f"too little space: {', '.join(short.values())}", remedy
        )
    quota = member.status.db_size_quota if member.status else 0
    return fitness.judge_growth(check, member, quota or settings.etcd_quota_backend_bytes)


@check.member("host.leftovers", HOST, "warning", rule="kubeadm keeps a copy of the database (kubernetes#125357)")
def _leftovers(check: Check, member: MemberState) -> Finding:
    """Has kubeadm left no large copies of the database?"""
    sizes = check.require(member.host_details.leftovers, "the folder of kubeadm could not be read")
    total = sum(sizes.values())
    if total < LEFTOVERS:
        return check.ok("kubeadm has left no large copies of the database", bytes=total)
    copies = "one copy" if len(sizes) == 1 else f"{len(sizes)} copies"
    message = f"{posixpath.dirname(min(sizes))} has {size(total)} in {copies} from earlier upgrades by kubeadm"
    delete = f"on {member.name}, run `rm -r {' '.join(sorted(sizes))}`"
    remedy = f"run `nornir-etcd backup create`, which saves the data; then {delete}"
    if check.state.life != "live" or member.name not in check.state.healthy:
        remedy = "keep them until the cluster is healthy: they contain its data"
    check = check.measuring(f"size of {copies}")
    return check.warning(message, remedy, **{path: size(count) for path, count in sizes.items()})


check.member("host.kubelet", HOST, "critical", only=by_kubelet, settings=("kube_base_dir",))(kubelet.judge_kubelet)
check.member("host.ports", HOST, "critical")(network.judge_ports)
