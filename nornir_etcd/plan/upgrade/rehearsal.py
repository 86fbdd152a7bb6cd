"""Plans upgrade rehearsals, which start the new release on a copy of each member's data before the member gets it.

A backup would not do: releases have failed on the content of one member's WAL, which no backup contains (etcd#22633,
#20809, #20870, #20340, #19557).
"""

import re
from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

from nornir_etcd.deployment.modes import mode_of_definition
from nornir_etcd.etcd.durations import QUICK_ELECTION
from nornir_etcd.etcd.flags import BOOLEAN, knows_flag, value_syntax
from nornir_etcd.etcd.urls import METRICS_PORT
from nornir_etcd.etcd.versions import Version
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment import images, releases
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan, Step, Waves
from nornir_etcd.plan.upgrade.policy import Verdict

_DROPPED_FLAGS = (
    r"urls?$|cert|key-file|ca-file|crl|tls|cipher|allowed|cors|-dir$|^log|discovery|initial-cluster|proxy|tracing"
    r"|auth-token|force-new-cluster|heartbeat-interval|election-timeout|^metrics$|config-file"
)
"""The pattern of the flags that a rehearsal drops.

The copy has neither the member's network nor its files and logs, and the member's timeouts would only delay its start.
"""


class Rehearsal(NamedTuple):
    """The rehearsal option of an upgrade: rehearse first, only rehearse, or skip the rehearsal."""

    mode: Literal["first", "only", "skip"] = "first"


def plan_rehearsal_only(desired: DesiredState, state: ClusterState, verdict: Verdict) -> Plan:
    """Plan only the rehearsal, even if the members already run the release."""
    if verdict.refusals:
        return Plan(refusals=verdict.refusals)
    if verdict.kind == "downgrade-minor" and not releases.enabled_downgrades(state):
        why = "an older minor version only starts on data that etcd has converted, which changes the cluster"
        return Plan(
            refusals=(
                Refusal(
                    "upgrade.not_rehearsed",
                    state.name,
                    f"not rehearsed: {why}",
                    remedy="the real downgrade includes a rehearsal",
                ),
            )
        )
    steps = tuple(_step(desired, member.name, Action.REHEARSE_UPGRADE) for member in state.on(desired.scope))
    return Plan(tuple(filter(None, (images.pull_steps(state, desired.scope), steps))), notes=verdict.warnings)


def with_rehearsals(
    desired: DesiredState, clients: Waves, changes: Sequence[tuple[Step, ...]]
) -> Iterator[tuple[Step, ...]]:
    """Yield the waves of an upgrade with rehearsals: on all members first, and again just before each member's turn.

    Args:
        desired: the expected state.
        clients: the waves that change API servers.
        changes: the waves that upgrade members, and move leadership away from them.
    """
    hosts = list(dict.fromkeys(step.host for wave in changes for step in wave if desired.get(Rehearsal).mode != "skip"))
    yield tuple(_step(desired, host, Action.REHEARSE_UPGRADE) for host in sorted(hosts))
    yield from clients
    # Unless API servers change in between, the first member's rehearsal is still current.
    again = hosts if clients else hosts[1:]
    for wave in changes:
        if (host := wave[0].host) in again:
            again.remove(host)
            yield (_step(desired, host, Action.REHEARSE_AGAIN),)
        yield wave


def _step(desired: DesiredState, host: str, action: Action) -> Step:
    version = desired.cluster.member(host).settings.etcd_version
    when = "a copy of its data" if action is Action.REHEARSE_UPGRADE else "a new copy, with the latest writes"
    return Step(host, action, f"checks that {version} starts on {when}")


def flags_for_copy(definition: str, version: Version, folder: str) -> list[str]:
    """Return the flags for etcd in a rehearsal: the member's new flags, as far as they work on a copy of its data.

    Args:
        definition: the member's new manifest or unit.
        version: the new release.
        folder: the data directory of the copy.
    """
    flags = command_flags(definition)
    flags = flags | {name: "true" for name, value in flags.items() if not value and value_syntax(name) is BOOLEAN}
    strict = mode_of_definition(definition).strict_flags(definition)
    flags = {name: value for name, value in flags.items() if name in strict or knows_flag(version, name)}
    plain_value = r"[^/$][^$]*"  # A plain value is not empty, is not a path, and contains no variable.
    kept = {name: value for name, value in flags.items() if re.fullmatch(plain_value, value)}
    kept = {name: value for name, value in kept.items() if not re.search(_DROPPED_FLAGS, name)}
    overrides = {"data-dir": folder, "logger": "zap", "listen-metrics-urls": f"http://127.0.0.1:{METRICS_PORT}"}
    overrides |= dict.fromkeys(("listen-client-urls", "advertise-client-urls"), "http://127.0.0.1:2379")
    overrides |= {"listen-peer-urls": "http://127.0.0.1:2380"}
    return [f"--{name}={value}" for name, value in (kept | overrides | QUICK_ELECTION).items()]
