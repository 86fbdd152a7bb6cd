"""Gives a run that lacks a usable client certificate those of the members' hosts."""

import logging
from collections.abc import Mapping

from nornir.core import Nornir
from nornir.core.task import Result, Task

from nornir_etcd.etcd_client.borrowed import borrow, use_borrowed
from nornir_etcd.etcd_client.route import disconnect, uses_stored_files
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.deployment.ansible_role import present_layout


def borrow_from_hosts(nr: Nornir, cluster: Cluster, hosts: Mapping[str, HostObservation]) -> None:
    """Let the connection to each member use the files of its host, or of another host if its own has none."""
    names = [name for name in hosts if uses_stored_files(nr.inventory.hosts[name], cluster.member(name))]
    lenders = [name for name in names if hosts[name].error is None]
    answers = run_on_hosts(nr, _borrow_certificate, lambda *_: {}, lenders, cluster=cluster, observed=hosts)
    fallback = next(filter(None, answers.values()), None)
    for name in names:
        if files := answers.get(name) or fallback:
            use_borrowed(nr.inventory.hosts[name], files)
            disconnect(nr.inventory.hosts[name])


def _borrow_certificate(task: Task, cluster: Cluster, observed: Mapping[str, HostObservation]) -> Result:
    member = MemberState.of(cluster.member(task.host.name), observed[task.host.name])
    files = borrow(task.host, task.nornir.config, member, present_layout(member), member.host.texts)
    return Result(task.host, result=files, severity_level=logging.DEBUG)
