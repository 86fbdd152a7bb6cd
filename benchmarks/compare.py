"""Compares nornir-etcd, ansible-core, pyinfra and plain SSH on one lab: first deploy, second deploy and verify.

These conditions affect the figures:

- The case with an RSA key runs last, and not right after a deploy. The key has no passphrase.
- Hosts' CPU excludes etcd and the container runtime.
- nornir-etcd makes four TLS handshakes with each member, with the curve that the controller's OpenSSL prefers. For the
  published figures, that was P-384, on which one operation took 1 ms. On the usual X25519, it takes 0.04 ms.
- 30 hosts can overload two cores so much that a member loses its leader or is not ready. nornir-etcd reports that with
  exit code 1, and the attempt counts as failed.
- The lab's kubelet starts a Pod after 0.2 s, sooner than a real one.
"""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

from benchmarks.cost import RunFailed, retried, run
from benchmarks.distance import far_from
from benchmarks.figures import (
    ANSIBLE,
    FIRST,
    FLOOR,
    IMPORTS,
    MEMBERS,
    OURS,
    PYINFRA,
    RSA,
    SECOND,
    VERIFY,
    Cost,
    Figures,
)
from benchmarks.floor import Floor
from benchmarks.imports import RARE_COLLECTIONS, bare_start
from benchmarks.rivals import FILES, Ansible, Pyinfra, Rival
from benchmarks.subject import PROGRAM, Subject, be_patient, on_new_lab
from nornir_etcd.lab import Node
from nornir_etcd.lab.machine import run_program
from tests.lab.lock_step import counted

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from nornir_etcd.lab import Lab

Program = Subject | Rival | Floor


def measure(hosts: int, rounds: Mapping[str, int], setting: str) -> Figures:
    """Measure the programs on a LAN. `rounds` says in how many rounds each program takes part, from the first on."""
    figures = Figures(hosts, setting)
    with _prepared(figures, rounds) as (subject, floor, programs):
        starts = {OURS: bare_start([str(PROGRAM), "verify"], subject.directory, RARE_COLLECTIONS)}
        if isinstance(pyinfra := programs.get(PYINFRA), Pyinfra):
            starts[PYINFRA] = bare_start(pyinfra.command("verify"), pyinfra.directory)
        for who in _turns(programs, rounds):
            _add_turn(figures, who, programs[who], floor)
            if who in starts:
                figures.add(IMPORTS, who, run(starts[who], subject.directory.parent))
        # Each first deploy of nornir-etcd creates a new CA. Deploy again, so that the members have the latest
        # certificates.
        retried(OURS, partial(_deploy_on_wiped_hosts, subject), figures.failures)
        _change_to_rsa_key(subject.lab)
        for who in _turns({who: programs[who] for who in starts}, rounds):
            figures.add(RSA, who, retried(who, programs[who].verify, figures.failures))
    return figures


def measure_far(rounds: Mapping[str, int], setting: str) -> Figures:
    """Measure the programs on one cluster behind a delay. Then run each once more to count its round trips."""
    figures = Figures(MEMBERS, setting)
    with _prepared(figures, rounds) as (subject, floor, programs):
        with far_from(subject.lab) as milliseconds:
            figures.round_trip_ms = milliseconds
            for who in _turns(programs, rounds):
                _add_turn(figures, who, programs[who], floor)
        for who, program in programs.items():
            figures.round_trips[who] = retried(who, partial(_count_round_trips, program), figures.failures)
    return figures


@contextmanager
def _prepared(figures: Figures, rounds: Mapping[str, int]) -> Iterator[tuple[Subject, Floor, dict[str, Program]]]:
    """Create a lab. Yield nornir-etcd, the plain SSH baseline, and all programs that take part, in running order."""
    with on_new_lab(figures.hosts) as subject:
        lab = subject.lab
        folder = subject.directory.parent
        be_patient(subject.directory, lab.hosts)
        floor = Floor(lab)
        ansible = Ansible(lab, folder / ANSIBLE)
        pyinfra = Pyinfra(lab, folder / PYINFRA)
        # This deploy is not measured. It fills the page cache, and creates the files that the other programs copy.
        retried(OURS, partial(_deploy_on_wiped_hosts, subject), figures.failures)
        for copier in (floor, ansible, pyinfra):
            copier.keep_files()
        # The closest rivals run right before and after nornir-etcd, so that they are compared under the same load.
        everyone: dict[str, Program] = {FLOOR: floor, OURS: subject, PYINFRA: pyinfra, ANSIBLE: ansible}
        programs = {who: program for who, program in everyone.items() if rounds[who]}
        for who, program in programs.items():
            retried(who, program.verify, figures.failures)
        yield subject, floor, programs


def _turns(programs: Mapping[str, Program], rounds: Mapping[str, int]) -> list[str]:
    return [who for number in range(rounds[OURS]) for who in programs if number < rounds[who]]


def _add_turn(figures: Figures, who: str, program: Program, floor: Floor) -> None:
    for case, cost in retried(who, partial(_turn, program, floor), figures.failures).items():
        figures.add(case, who, cost)


def _turn(program: Program, floor: Floor) -> dict[str, Cost]:
    """Measure the three cases on wiped hosts, and check the result without trusting the program."""
    lab = program.lab
    costs = {FIRST: _deploy_on_wiped_hosts(program)}
    floor.verify()
    written = _modification_times(lab)
    costs[SECOND] = program.deploy_again()
    if _modification_times(lab) != written:
        raise RunFailed("the second deploy has written files again")
    costs[VERIFY] = program.verify()
    return costs


def _deploy_on_wiped_hosts(program: Program) -> Cost:
    program.lab.each(Node.wipe)
    return program.deploy()


def _count_round_trips(program: Program) -> dict[str, int]:
    program.lab.each(Node.wipe)
    counts = {}
    for case, work in {FIRST: program.deploy, SECOND: program.deploy_again, VERIFY: program.verify}.items():
        with counted(program.lab) as rounds:
            work()
        counts[case] = len(rounds)
    return counts


def _change_to_rsa_key(lab: Lab) -> None:
    """Replace the login key with one of 3072 bits, the default of ssh-keygen for RSA."""
    public = lab.key_file.with_name(f"{lab.key_file.name}.pub")
    lab.key_file.unlink()
    public.unlink()
    run_program("ssh-keygen", "-q", "-t", "rsa", "-b", "3072", "-N", "", "-f", str(lab.key_file))
    for node in lab.nodes:
        node.write("/root/.ssh/authorized_keys", public.read_bytes(), 0o600)


def _modification_times(lab: Lab) -> list[int]:
    return [(root / path).stat().st_mtime_ns for root in map(Node.root, lab.nodes) for path in FILES]
