"""The clusters on which the commands are timed."""

from typing import NamedTuple

from benchmarks.figures import MEMBERS

SMALL, LARGE, PODS, MANY, KUBEADM = NAMES = ("small", "large", "pods", "many", "kubeadm")
SMALL_MB = 5
LARGE_MB = 1000
MANY_HOSTS = 30


class Case(NamedTuple):
    """A column of the table. `megabytes` is the size of each cluster's database."""

    name: str
    title: str
    hosts: int
    megabytes: int
    has_services: bool = False


def all_cases(large_mb: int = LARGE_MB, many_hosts: int = MANY_HOSTS) -> list[Case]:
    """Return the cases, with these sizes for the two large ones."""
    return [
        Case(SMALL, f"{MEMBERS} services, {SMALL_MB} MB", MEMBERS, SMALL_MB, has_services=True),
        Case(LARGE, f"{MEMBERS} services, {large_mb:,} MB", MEMBERS, large_mb, has_services=True),
        Case(PODS, f"{MEMBERS} Pods, {SMALL_MB} MB", MEMBERS, SMALL_MB),
        Case(MANY, f"{many_hosts} Pods, {SMALL_MB} MB", many_hosts, SMALL_MB),
        Case(KUBEADM, "kubeadm, 1 host", hosts=1, megabytes=0),
    ]
