"""What one host prints harms neither the others nor the controller: no traceback, no hang, no steering of a terminal.

A host's answer goes the whole way here: read, planned from, checked, and written in every form of a report.
"""

from __future__ import annotations

import json
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.etcd.answers import MemberInfo, MemberList
from nornir_etcd.model.paths import layout
from nornir_etcd.report.console import print_report
from tests.effort import EVERY, examples
from tests.unit.builders import deployed
from tests.unit.deployment.files.pod_samples import FLAGS, KUBEADM, TRUST
from tests.unit.hostile import BOMBS, PARTS, hold, host, reported, texts
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterator


ESCAPES = "\x1b[2J\x1b]0;owned\x07\u202e\x9b31m"
MOST_SECONDS = 5
"""Far more than it takes; what is not linear takes far longer."""


WORDS = st.text(max_size=80) | st.sampled_from(
    (
        "0",
        "-1",
        "9" * 30,
        "9" * 5000,
        f"0x{'f' * 5000}",
        "\ud800",
        ESCAPES,
        '{"containers": [{}]}',
        "a|b|c|d|e|f",
        "1e999",
    )
)


@pytest.mark.costly
@examples(60)
@given(st.data())
def test_whatever_a_host_prints_the_run_continues(data: st.DataObject) -> None:
    world = deployed(3)
    names = st.sampled_from((*PARTS, *texts(world)))
    parts = data.draw(st.dictionaries(names, st.tuples(st.sampled_from((0, 1, 124)), WORDS, WORDS), max_size=6))
    hold(world, host(world, parts))


@pytest.mark.parametrize(("made", "attempt"), [("1" * 400, 1), ("-1", 1), ("1e999", 1), ("1", 10**400), ("1", -1)])
def test_whatever_numbers_a_runtime_reports_the_run_continues(made: str, attempt: int) -> None:
    world = deployed(3)
    names = {"io.kubernetes.container.name": "etcd", "io.kubernetes.pod.name": "etcd-master-1"}
    container = {"id": "a", "state": "CONTAINER_RUNNING", "labels": names, "imageRef": "b", "createdAt": made}
    listed = json.dumps({"containers": [container | {"metadata": {"attempt": attempt}}]})
    hold(world, host(world, {"containers": (0, listed, "")}))


@pytest.mark.costly
@examples(60)
@given(st.data())
def test_whatever_a_manifest_holds_the_run_continues(data: st.DataObject) -> None:
    world = deployed(3)
    text = world.expected["master-1"]
    path = layout(world[1].member.settings).definition
    start = data.draw(st.integers(0, len(text)))
    end = data.draw(st.integers(start, min(len(text), start + 200)))
    odd = text[:start] + data.draw(WORDS) + text[end:]
    seen = world.observe().hosts["master-1"]
    hold(world, replace(seen, texts=seen.texts | {path: odd}))


VALUES = (
    *(
        f"1{':59' * 400}.5",
        f"1{':59' * 4000}",
        "!!timestamp x",
        "!!binary x",
        "2001-99-99",
        "!!set 1",
        "!!float x",
        "<<: 1",
    ),
    *("- " * 800 + "a", "- " * 100_000, f"{{{', '.join(f'{2**61 - 1}{number:04}: 0' for number in range(8000))}}}"),
    "{" + ", ".join(f"{(2**61 - 1) * number}: 0" for number in range(8000)) + "}",
    "\n" + "  - a\n" * 60_000,
)
"""YAML that is more than its size says, or that Python cannot hold."""


@pytest.mark.costly
@pytest.mark.parametrize("value", VALUES, ids=range(len(VALUES)))
def test_whatever_stands_beside_a_pod_in_its_manifest_is_read_soon_or_refused(value: str) -> None:
    world = deployed(3)
    path = layout(world[1].member.settings).definition
    seen = world.observe().hosts["master-1"]
    hold(world, replace(seen, texts=seen.texts | {path: f"{world.expected['master-1']}\nx-note: {value}\n"}))
    start = time.process_time()
    with suppress(ValueError):
        edited_manifest(f"x-note: {value}\n{KUBEADM}", flags=FLAGS, annotations=TRUST)
    assert time.process_time() - start < MOST_SECONDS


def of_kind(kind: str) -> st.SearchStrategy[Any]:
    """Any value of a field that gRPC fills."""
    if kind == "int":
        return st.integers(-(2**63), 2**64 - 1)
    return WORDS if kind == "str" else st.booleans()


@pytest.mark.costly
@examples(60)
@given(st.data())
def test_whatever_a_member_answers_the_run_continues(data: st.DataObject) -> None:
    world = deployed(3)
    seen = world.observe()
    endpoint = seen.endpoints["master-1"]
    known = {
        name: of_kind(type(value).__name__)
        for name, value in endpoint.status._asdict().items()
        if type(value) in {int, str, bool}
    }
    status = endpoint.status._replace(**data.draw(st.fixed_dictionaries({}, optional=known)))
    urls = st.lists(WORDS, max_size=2).map(tuple)
    infos = st.builds(MemberInfo, st.integers(0, 2**64 - 1), WORDS, urls, urls, is_learner=st.booleans())
    listed = MemberList(status.cluster_id, status.member_id, tuple(data.draw(st.lists(infos, max_size=4))))
    served = data.draw(st.binary(max_size=60))
    odd = endpoint._replace(status=status, members=listed, served_client=served, cluster_version=data.draw(WORDS))
    hold(world, seen.hosts["master-1"], odd)


def test_nothing_of_a_host_steers_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    world = deployed(3)
    parts = dict.fromkeys((*PARTS, *texts(world)), (1, ESCAPES, ESCAPES))
    observation = world.observe()
    observation.hosts["master-1"] = host(world, parts)
    print_report(reported(world, observation, [ESCAPES]), verbose=True)
    shown = capsys.readouterr().out
    assert "owned" in shown
    assert all(letter.isprintable() or letter == "\n" for letter in shown)


BOMBER = """
import os, resource, sys, traceback
from nornir_etcd.observe.containers import MAX_LINE_CHARACTERS, MAX_LOG_LINES
from nornir_etcd.deployment.files.pod import MAX_FILE_BYTES
from nornir_etcd.etcd.log import find_damage, rejected_peer_addresses
from tests.unit import hostile
from tests.unit.builders import deployed

def throw(bomb):
    hostile.hold(world, hostile.host(world, {part: (0, bomb, bomb) for part in hostile.PARTS}))
    bomb = bomb[: MAX_FILE_BYTES + 1]  # of a file no more is read
    hostile.hold(world, hostile.host(world, {part: (0, bomb, bomb) for part in hostile.texts(world)}))
    log = [f"panic: {bomb}"[:MAX_LINE_CHARACTERS]] * MAX_LOG_LINES
    find_damage(log), rejected_peer_addresses(log)

world = deployed(3)
hostile.hold(world, world.observe().hosts["master-1"])
for name in sys.stdin:
    if child := os.fork():
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
        continue
    resource.setrlimit(resource.RLIMIT_CPU, (20, 20))
    resource.setrlimit(resource.RLIMIT_AS, (3 * 2**30,) * 2)
    try:
        throw(hostile.BOMBS[name.rstrip()])
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)
"""
"""Forks for each bomb, so that what it needs is loaded once."""


@pytest.fixture(scope="module")
def bomber() -> Iterator[subprocess.Popen[str]]:
    command = [sys.executable, "-c", BOMBER]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as started:  # noqa: S603 - ourselves
        yield started


@pytest.mark.costly
@pytest.mark.parametrize("name", list(BOMBS)[:: min(EVERY, 2)])  # half of them, but all with make faults
def test_no_answer_of_a_host_takes_long_or_much_memory(name: str, bomber: subprocess.Popen[str]) -> None:
    """A process of its own holds the limits: what hangs in a regular expression hears no signal."""
    assert bomber.stdin
    assert bomber.stdout
    print(name, file=bomber.stdin, flush=True)
    assert bomber.stdout.readline() == "0\n"
