"""Tells causes from their effects, and puts the causes in order.

A suspect is dropped if another one on the same member explains it. That must not hide a second fault, so something that
all members share never explains what only one has. If a client writes a lot and all disks are slow, the writes are the
cause. If only the disk of node-2 is slow, the others show that the writes can be handled, and that disk is the cause.
"""

from collections.abc import Sequence
from typing import get_args

from nornir_etcd.checks.slowness.suspect import Mechanism, Suspect

_NOT_RUNNING: tuple[Mechanism, ...] = ("stopped", "restart", "cpu_limit", "steal", "memory")
"""While etcd cannot run, everything that it times takes longer."""
_BUSY_CPU: tuple[Mechanism, ...] = ("cpu_neighbour", "busy_cpu")
_OWN_WORK: tuple[Mechanism, ...] = ("blocking_work", "background_work")
_LOAD: tuple[Mechanism, ...] = ("reads", "many_reads", "writes")
_DISK: tuple[Mechanism, ...] = ("slow_disk", "busy_disk")

POSSIBLE_CAUSES: dict[Mechanism, tuple[Mechanism, ...]] = {
    "slow_disk": (*_NOT_RUNNING, *_BUSY_CPU, *_OWN_WORK, *_LOAD, "silence"),
    "marginal_disk": (*_NOT_RUNNING, *_BUSY_CPU, *_OWN_WORK, *_LOAD, "silence"),
    "busy_disk": ("stopped", "memory", *_OWN_WORK),
    "delay": (*_NOT_RUNNING, *_BUSY_CPU, *_OWN_WORK, *_DISK, "reads", "cut", "loss", "silence"),
    "cut": (*_NOT_RUNNING, *_BUSY_CPU, *_DISK, "silence"),
    "loss": ("stopped", "restart", "silence", "cut"),
    "silence": (*_NOT_RUNNING, *_BUSY_CPU, "blocking_work", "reads"),
    "watchers": (*_NOT_RUNNING, "blocking_work", "reads", "writes"),
    "cpu_neighbour": ("cpu_limit", *_OWN_WORK, *_LOAD),
    "busy_cpu": (*_NOT_RUNNING, *_OWN_WORK, *_LOAD, "watchers"),
}
"""For each mechanism, those that can bring it about. There is no cycle, so at least one suspect always remains."""
_SHARED: tuple[Mechanism, ...] = ("slow_disk", "marginal_disk", "busy_cpu", "steal", "cpu_limit", "background_work")
"""The mechanisms whose message names no process or client, so that one line can stand for several members."""


def find_causes(suspects: Sequence[Suspect]) -> list[Suspect]:
    """Return the suspects that no other explains, the gravest first."""
    causes = [effect for effect in suspects if not any(explains(cause, effect) for cause in suspects)]
    order = get_args(Mechanism)
    causes.sort(key=lambda cause: (not cause.stands_out, order.index(cause.mechanism), -cause.weight))
    return _fold(causes)


def harmful(suspects: Sequence[Suspect]) -> list[Suspect]:
    """Return the suspects that count even if requests are fast: those that are never normal, and their causes."""
    faults = [suspect for suspect in suspects if not suspect.needs_symptom]
    for _ in suspects:  # No chain of causes is longer than this.
        faults = [cause for cause in suspects if any(cause is fault or explains(cause, fault) for fault in faults)]
    return faults


def explains(cause: Suspect, effect: Suspect) -> bool:
    """Return whether one suspect can be the reason for another."""
    is_possible = cause.mechanism in set(POSSIBLE_CAUSES.get(effect.mechanism, ())) - set(effect.not_caused_by)
    is_same_place = not set(cause.members).isdisjoint(effect.members)
    return is_possible and is_same_place and (cause.stands_out or not effect.stands_out)


def _fold(causes: Sequence[Suspect]) -> list[Suspect]:
    """Return the causes with one line for members that have the same cause in a similar degree."""
    folded = []
    remaining = list(causes)
    while remaining:
        first, *remaining = remaining
        similar = [cause for cause in remaining if _is_similar(first, cause)]
        remaining = [cause for cause in remaining if cause not in similar]
        if others := sorted(name for cause in similar for name in cause.members):
            message = f"{first.message}; likewise on {', '.join(others)}"
            first = first._replace(members=(*first.members, *others), message=message)
        folded.append(first)
    return folded


def _is_similar(first: Suspect, other: Suspect) -> bool:
    is_same_kind = (first.mechanism, first.figure.title) == (other.mechanism, other.figure.title)
    return is_same_kind and first.mechanism in _SHARED and (other.weight >= first.weight / 2 or not first.stands_out)
