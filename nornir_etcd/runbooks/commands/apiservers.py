"""Asks the operator about API servers that would stop with their member."""

from dataclasses import replace

from nornir_etcd.engine.situation import Situation
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.plan.apiserver.planner import stopping_apiservers
from nornir_etcd.plan.step import Plan


def offer_all_members(planned: Plan, situation: Situation) -> Situation:
    """Report that API servers would stop, and offer to give them all members first."""
    notice = stopping_apiservers(planned, situation.state)
    if not notice:
        return situation
    offer = situation.run.options.confirmations.offer
    if not situation.run.dry_run:
        situation.announce("notice", text=notice)
        if offer and offer(f"{situation.cluster.name}: give the API servers all members now? Each restarts once."):
            return situation.with_inputs(EndpointOptions(all_members=True))
    return replace(situation, notes=(*situation.notes, notice))
