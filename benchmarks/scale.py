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
"""The maximum number of runs, keyed by the number of hosts from which that limit applies."""
THOUSAND_CLUSTERS = 1000 * MEMBERS
REAL = "cluster-0"
DOMAIN = "lab.test"
"""The domain of the host aliases. The certificates have a wildcard for it, so they are valid for every alias."""


def measure(sizes: Sequence[int], runs: int, setting: str) -> Iterator[Figures]:
    """Yield the figures of each size. Each round runs one cluster and then all, so that the start can be subtracted."""
    with on_new_lab(MEMBERS) as real:
        _accept_many_logins(real.lab)
        real.run("deploy", "--set", f'etcd_extra_sans=["*.{DOMAIN}"]')
        start = _aliases(real, MEMBERS)
        start.run("verify")  # This run fills the machine's caches.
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
    """Raise sshd's MaxStartups, which drops logins from ten at once. In a real fleet, each host gets only one login."""
    lab.each(lambda node: node.run("echo 'MaxStartups 1000' >>/etc/ssh/lab_sshd_config"))
    for pid in sshd_pids(lab):
        os.kill(pid, signal.SIGHUP)
    lab.each(Node.wait)


def _aliases(real: Subject, hosts: int) -> Subject:
    """Return a workspace with this number of hosts. Each cluster has its own name and its own copy of the files."""
    subject = Subject(real.lab, real.directory.with_name(f"aliases-{hosts}"), LAUNCHER)
    be_patient(subject.directory, subject.lab.hosts)
    members = yaml.safe_load((real.directory / "hosts.yaml").read_text(encoding="utf-8"))
    # Write one host at a time to save memory, because a child's peak RSS is at least that of this process.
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
