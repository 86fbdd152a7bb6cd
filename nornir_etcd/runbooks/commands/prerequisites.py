"""Finds the release and the programs with which a restore or recovery works, before it stops anything."""

from collections.abc import Collection
from dataclasses import replace

from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd.versions import Version
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.observe.prerequisites import read_prerequisites
from nornir_etcd.plan.data.prerequisites import Prerequisites
from nornir_etcd.plan.data.present_release import (
    installed_release,
    unknown_release_refusals,
    with_present_images,
    with_release,
)


def expecting_present_images(situation: Situation) -> Situation:
    """Return the situation in which no adopted Pod needs an image besides the one that it has."""
    cluster = with_present_images(situation.state)
    return situation if cluster == situation.cluster else situation.expecting(cluster)


def with_prerequisites(situation: Situation, restoring: Collection[str], *, is_used_after_stop: bool) -> Situation:
    """Add what the hosts have: those that restore a snapshot, and all services, which can share their programs."""
    state = situation.state
    readable = [member for member in state.members if member.host.error is None and member.deploy_mode.can_start]
    hosts = [member.name for member in readable if member.name in restoring or member.deploy_mode.uses_host_binaries]
    answers = run_on_hosts(
        situation.nr, read_prerequisites, hosts=hosts, state=state, is_used_after_stop=is_used_after_stop
    )
    return situation.with_inputs(Prerequisites(answers))


def expecting_installed_release(
    situation: Situation, written_by: Version | None, otherwise: Version | None = None
) -> Situation:
    """Return the situation with the release of the programs on the hosts, or with a refusal if that is unclear.

    Args:
        situation: a situation with the hosts' prerequisites, in which no member shows its release.
        written_by: any release of the series that has written the data; None if that is not known.
        otherwise: the release to use if the programs do not show one.
    """
    state = situation.state
    prerequisites = situation.desired.get(Prerequisites, default=Prerequisites())
    release = installed_release(prerequisites, state, written_by) or otherwise
    if release is None:
        return replace(situation, blocked=unknown_release_refusals(state, written_by))
    return situation.expecting(with_release(state, release))
