"""Asks the API servers whether they are ready, but only if a plan depends on that."""

from dataclasses import replace
from functools import partial

from nornir_etcd.apply.apiserver.turns import await_apiservers
from nornir_etcd.engine.situation import Situation
from nornir_etcd.observe.apiserver import observe_readiness
from nornir_etcd.plan.gate import apiservers
from nornir_etcd.plan.planner import Planner, plan
from nornir_etcd.plan.step import Plan


def plan_with_readiness(planner: Planner, situation: Situation, *, has_begun: bool) -> Plan:
    """Plan as if every API server with a serving member was ready. If that matters, ask them and plan again.

    Once a run `has_begun`, its own steps may have interrupted an API server. The gate waits for that before each step,
    so it is no reason to refuse the rest.
    """
    desired = situation.desired
    planned = plan(planner, desired, situation.observation, situation.content)
    is_refused = any(refusal.code == apiservers.CODE for refusal in planned.refusals)
    if not is_refused and (has_begun or not apiservers.stops_an_apiserver(planned.steps, situation.state)):
        return planned
    asked = observe_readiness(situation.nr, situation.observation)
    if not situation.run.dry_run:  # An interrupted run may have left an API server starting.
        lacking = partial(apiservers.lacking_apiservers, planned, desired)
        asked = await_apiservers(situation.nr, desired.cluster, asked, lacking, situation.announce)
    observation = replace(
        situation.observation,
        has_readiness=True,
        ready_apiservers=asked.ready_apiservers,
        unclear_apiservers=asked.unclear_apiservers,
    )
    return plan(planner, desired, observation, situation.content)
