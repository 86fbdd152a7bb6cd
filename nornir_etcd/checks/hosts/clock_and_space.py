"""Declares the checks of `verify` for a member's host: clock, sudo, disk space, kubelet and ports."""

import posixpath
import shlex

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.hosts import fitness, kubelet, network
from nornir_etcd.checks.kinds import HOST, Check, Checks, Finding, MemberState, by_kubelet
from nornir_etcd.etcd.wal import WAL_SEGMENT_BYTES
from nornir_etcd.model.facts import Fact
from nornir_etcd.plan.space import expected_quota
from nornir_etcd.report.figures import size

check = Checks()
SLOW_SUDO_SECONDS = 2.0
"""The delay of sudo per command above which `host.sudo` gives advice. The value is our own choice."""
CLOCK_RULE = "etcd warns of more than 1 s between peers (maxClockDifference, rafthttp/probing_status.go)"
LEFTOVERS_WARNING_BYTES = 100 * fitness.MIB
"""The total size of kubeadm's leftover copies from which `host.leftovers` warns. The value is our own choice."""

# Preflight runs the same checks before a change.
check.member("host.clock", HOST, "warning", rule=CLOCK_RULE)(fitness.check_clock)


def _has_slow_sudo(facts: ClusterFacts, member: str) -> bool:
    """Only hosts on which sudo takes more than 2 s."""
    return facts.state.member(member).host.sudo_seconds > SLOW_SUDO_SECONDS


@check.member("host.sudo", HOST, "advice", only=_has_slow_sudo)
def _check_sudo(check: Check, member: MemberState) -> Finding:
    """Does sudo start commands quickly?

    Cause: A PAM module, a directory service or a DNS lookup on the host delays every call of sudo.

    Remedy: Run `time sudo true` on the host, and repair what it waits for.
    """
    seconds = f"{member.host.sudo_seconds:.0f} s for each command"
    remedy = f"find out why sudo takes {seconds}: its PAM modules, directory service or DNS on the host"
    return check.measuring("time of sudo").advice(f"sudo takes {seconds}, and so every run is slow", remedy)


@check.member("host.space", HOST, "critical", settings=fitness.SPACE_SETTINGS, needs=Fact.SPACE | Fact.METRICS)
def _check_space(check: Check, member: MemberState) -> Finding:
    """Is there enough space for the WAL, for etcd's files, and for the database to grow?

    Only the data directory can be critical: if a member cannot write its WAL, it exits at once.

    Severity: critical if the data directory has less than 64 MiB free (or `etcd_free_data_bytes`, if that is lower);
    warning if another folder has less than `etcd_free_config_bytes`, or the database cannot grow to its quota and still
    leave `etcd_free_data_bytes`. Fewer than 100 free inodes count as no space.

    Cause: Logs, images or old data directories fill the file system, or it is too small for the quota.

    Remedy: Free up space or enlarge the file system. If only the room to grow is missing, you can lower
    `etcd_quota_backend_bytes` instead.
    """
    data = member.paths.data
    settings = member.settings
    expected = dict.fromkeys(member.paths.volumes, settings.etcd_free_config_bytes)
    expected[data] = min(WAL_SEGMENT_BYTES, settings.etcd_free_data_bytes)
    check, short = fitness.short_of_space(check, member, expected)
    if data in short:
        remedy = fitness.space_remedy(
            member, short, "free up space on that disk: etcd stops if it cannot write its WAL"
        )
        return check.measuring(f"space in {data}").critical(f"too little space: {short[data]}", remedy)
    if short:
        remedy = fitness.space_remedy(member, short, "free up space on that disk, or certificates cannot be renewed")
        return check.measuring(f"space in {', '.join(short)}").warning(
            f"too little space: {', '.join(short.values())}", remedy
        )
    quota = member.quota if member.has_data else expected_quota(member, check.state)
    return fitness.evaluate_growth(check, member, quota)


@check.member(
    "host.leftovers", HOST, "warning", rule="kubeadm keeps a copy of the database (kubernetes#125357)", needs=Fact.SPACE
)
def _check_leftovers(check: Check, member: MemberState) -> Finding:
    """Is the host free of large copies of the database that kubeadm has left?

    Severity: warning from 100 MiB in total.

    Cause: `kubeadm upgrade` copies etcd's data directory each time, and does not delete the copy.

    Remedy: Keep the copies while the cluster is unhealthy. Otherwise run `nornir-etcd backup create`, then delete the
    folders that the finding lists.
    """
    sizes = check.require(member.host_details.leftovers, "the folder of kubeadm could not be read")
    total = sum(sizes.values())
    if total < LEFTOVERS_WARNING_BYTES:
        return check.ok("kubeadm has left no large copies of the database", bytes=total)
    copies = "one copy" if len(sizes) == 1 else f"{len(sizes)} copies"
    message = f"{posixpath.dirname(min(sizes))} has {size(total)} in {copies} from earlier upgrades by kubeadm"
    delete = f"on {member.name}, run `rm -r {shlex.join(sorted(sizes))}`"
    remedy = f"run `nornir-etcd backup create`, which saves the data; then {delete}"
    if check.state.phase != "live" or member.name not in check.state.healthy:
        remedy = "keep them until the cluster is healthy: they contain its data"
    check = check.measuring(f"size of {copies}")
    return check.warning(message, remedy, **{path: size(count) for path, count in sizes.items()})


check.member("host.kubelet", HOST, "critical", only=by_kubelet, settings=("kube_base_dir",), needs=Fact.KUBELET)(
    kubelet.check_kubelet
)
check.member("host.ports", HOST, "critical")(network.check_ports)
