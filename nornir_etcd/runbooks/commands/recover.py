"""What a recovery reads beyond the usual."""

from dataclasses import replace

from nornir_etcd.engine.situation import Situation
from nornir_etcd.observe.disks import observe_raft_logs
from nornir_etcd.plan.data.recovery import Recovery, disk_lines, rebuilt_member, source_of
from nornir_etcd.plan.data.restoration import Restoration


def raft_logs(situation: Situation) -> Situation:
    """Read the end of the log on each disk, until a new cluster has replaced the lost one."""
    is_live = situation.state.live is not None
    if is_live and rebuilt_member(situation.state) is None:
        return situation
    disks = observe_raft_logs(situation.nr, situation.cluster, situation.observation)
    situation = replace(situation, observation=replace(situation.observation, disks=disks))
    recovery = situation.desired.get(Recovery)
    source = source_of(situation.state, recovery)
    if source is not None:
        situation = situation.with_inputs(Restoration(f"the data of {source.member.name}", source.token, 0, ""))
    if is_live and situation.notes:  # once the new cluster runs, the disks no longer show what was there
        return situation
    return replace(situation, notes=tuple(disk_lines(situation.state, recovery)))
