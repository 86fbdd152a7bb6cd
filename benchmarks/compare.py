"""nornir-etcd, ansible-core, pyinfra and the floor in turn on one lab: first deploy, second deploy, verify."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from benchmarks.cost import RunFailed, retried, run
from benchmarks.figures import ANSIBLE, FIRST, FLOOR, IMPORTS, OURS, PYINFRA, SECOND, VERIFY, Cost, Figures
from benchmarks.floor import Floor
from benchmarks.imports import RARE_COLLECTIONS, bare_start
from benchmarks.rivals import FILES, Ansible, Pyinfra, Rival
from benchmarks.subject import PROGRAM, Subject, be_patient, on_new_lab
from nornir_etcd.lab import Node

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab


def measure(hosts: int, runs: int, setting: str) -> Figures:
    """Return the figures of `runs` rounds, in each of which every program has one turn."""
    figures = Figures(hosts, setting)
    with on_new_lab(hosts) as subject:
        lab = subject.lab
        folder = subject.directory.parent
        be_patient(subject.directory, subject.lab.hosts)
        floor = Floor(lab)
        ansible = Ansible(lab, folder / ANSIBLE)
        pyinfra = Pyinfra(lab, folder / PYINFRA)
        # Not measured: this fills bytecode and page cache, and creates the files that the others copy.
        retried(OURS, partial(_turn, subject, floor), figures.failures)
        for copier in (floor, ansible, pyinfra):
            copier.keep_files()
        retried(ANSIBLE, ansible.verify, figures.failures)
        starts = {
            OURS: bare_start([str(PROGRAM), "verify"], subject.directory, RARE_COLLECTIONS),
            PYINFRA: bare_start(pyinfra.command("verify"), pyinfra.directory),
        }
        # The closest rivals run right before and after ours, so that their ratios see the same load.
        programs: dict[str, Subject | Rival | Floor] = {FLOOR: floor, OURS: subject, PYINFRA: pyinfra, ANSIBLE: ansible}
        for _ in range(runs):
            for who, program in programs.items():
                for case, cost in retried(who, partial(_turn, program, floor), figures.failures).items():
                    figures.add(case, who, cost)
                if who in starts:
                    figures.add(IMPORTS, who, run(starts[who], folder))
    return figures


def _turn(program: Subject | Rival | Floor, floor: Floor) -> dict[str, Cost]:
    """Measure the three cases on wiped hosts, and check the result without trusting the program."""
    lab = program.lab
    lab.each(Node.wipe)
    costs = {FIRST: program.deploy()}
    floor.verify()
    written = _modification_times(lab)
    costs[SECOND] = program.deploy_again()
    if _modification_times(lab) != written:
        raise RunFailed("the second deploy has written files again")
    costs[VERIFY] = program.verify()
    return costs


def _modification_times(lab: Lab) -> list[int]:
    return [(root / path).stat().st_mtime_ns for root in map(Node.root, lab.nodes) for path in FILES]
