"""Explains which commands will be refused for an adopted cluster, because of how its etcd is started."""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from nornir_etcd.adoption.host_facts import EtcdProcess
from nornir_etcd.deployment.modes import reader_of
from nornir_etcd.model.definition import command_flags, image_of
from nornir_etcd.plan.deployment.edits import READING

_JOIN_FLAGS = {"initial-cluster": "member=https://192.0.2.1:2380", "initial-cluster-state": "existing"}
"""Example flags of a joining member, which are used to test whether a definition can be edited."""


def limit_notes(processes: Mapping[str, EtcdProcess]) -> Iterator[str]:
    """Yield one note for each reason why commands will be refused. `processes` has the etcd of each host."""
    hosts = defaultdict[str, list[str]](list)
    for host, etcd in processes.items():
        if limit := _limitation(etcd):
            hosts[limit].append(host)
    for limit, names in hosts.items():
        yield f"{', '.join(names)}: {limit}; these commands work: {READING}"


def _limitation(etcd: EtcdProcess) -> str:
    if not etcd.text:
        refused = "deploy, upgrade, members, restore and recover are refused"
        return f"no unit or static Pod of its own starts etcd, so nornir-etcd never stops it: {refused}"
    try:
        command_flags(etcd.text)
        reader_of(etcd.text).edited(etcd.text, _JOIN_FLAGS, image_of(etcd.text))
    except ValueError as error:
        refused = "upgrade, members apply and a deploy that changes flags may refuse, and show what to change by hand"
        return f"its files cannot be edited ({error}): {refused}"
    return ""
