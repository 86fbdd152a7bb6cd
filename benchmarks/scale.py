"""`verify` with large inventories, in which every cluster is another name for one healthy cluster of the lab."""

from __future__ import annotations

import os
import shutil
import signal
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from benchmarks.cost import SECONDS, retried, sshd_pids
from benchmarks.figures import FLEET, MEMBERS, OURS, START, WITH_SSH, WITHOUT_SSH, Figures
from benchmarks.subject import PYTHON, Subject, be_patient, on_new_lab
from nornir_etcd.lab import Node
from nornir_etcd.util import yaml_writer

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from nornir_etcd.lab import Lab

LAUNCHER = (PYTHON, Path(__file__).with_name("shared_addresses.py"))
OPTIONS = {WITHOUT_SSH: ("--no-ssh",), WITH_SSH: ()}
STREAMED = ("--output", "fleet.jsonl")
MOST_RUNS = {500: 3, 2000: 1}
"""From this number of hosts on, at most this number of runs."""
THOUSAND_CLUSTERS = 1000 * MEMBERS
REAL = "cluster-0"
DOMAIN = "lab.test"
"""The certificates have a wildcard for it, so that they name every alias."""


def measure(sizes: Sequence[int], runs: int, setting: str) -> Iterator[Figures]:
    """Yield the figures of each size. Each round runs one cluster and then all, so that the start can be subtracted."""
    with on_new_lab(MEMBERS) as real:
        _accept_many_logins(real.lab)
        real.run("deploy", "--set", f'etcd_extra_sans=["*.{DOMAIN}"]')
        start = _aliases(real, MEMBERS)
        start.run("verify")  # fills the caches of the machine
        for hosts in sizes:
            fleet = _aliases(real, hosts)
            figures = Figures(hosts, " ".join([f"{setting}; verify", *STREAMED]))
            rounds = min([runs, *(most for size, most in MOST_RUNS.items() if hosts >= size)])
            for mode in [WITHOUT_SSH] if hosts == THOUSAND_CLUSTERS else OPTIONS:
                for _ in range(rounds):
                    for who, subject in {START: start, FLEET: fleet}.items():
                        verify = partial(subject.run, "verify", *OPTIONS[mode], *STREAMED, seconds=SECONDS + 2 * hosts)
                        figures.add(mode, who, retried(OURS, verify, figures.failures))
            yield figures


def _accept_many_logins(lab: Lab) -> None:
    """Raise the limit of sshd, which drops logins from the tenth at once on. In a real fleet, each host gets one."""
    lab.each(lambda node: node.run("echo 'MaxStartups 1000' >>/etc/ssh/lab_sshd_config"))
    for pid in sshd_pids(lab):
        os.kill(pid, signal.SIGHUP)
    lab.each(Node.wait)


def _aliases(real: Subject, hosts: int) -> Subject:
    """Return a workspace with this number of hosts. Each cluster has its own name and its own copy of the files."""
    subject = Subject(real.lab, real.directory.with_name(f"aliases-{hosts}"), LAUNCHER)
    be_patient(subject.directory, subject.lab.hosts)
    members = yaml.safe_load((real.directory / "hosts.yaml").read_text(encoding="utf-8"))
    # One host at a time: the peak RSS of a child process is at least that of this one.
    with (subject.directory / "hosts.yaml").open("w", encoding="utf-8") as inventory:
        for number in range(hosts // MEMBERS):
            cluster = f"alias-{number}"
            certs = shutil.copytree(real.directory / "certs" / REAL, subject.directory / "certs" / cluster)
            for name, host in members.items():
                alias = f"{cluster}-{name}.{DOMAIN}"
                for suffix in (".pem", "-key.pem"):
                    (certs / "members" / f"{name}{suffix}").rename(certs / "members" / f"{alias}{suffix}")
                data = {"deploy_name": cluster, "etcd_name": name, "etcd_initial_cluster_token": f"etcd-{REAL}"}
                inventory.write(yaml_writer.document({alias: host | {"data": data}}))
    return subject
