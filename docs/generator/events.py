"""The page of the events."""

from __future__ import annotations

import json
from dataclasses import asdict, fields
from typing import Final, get_args

from docs.generator.markdown import blocks, code, fenced, table
from docs.generator.source import Docstring, covering, sentence
from nornir_etcd.report.events import Boundary, Event

INTRODUCTION: Final = """
# Events

Events let a program follow a run while it works. `--events FILE` appends each one to a file, as a line of JSON. Several
runs can share the file, and you can rename it meanwhile. A pipe must already have a reader.
"""
IN_PYTHON: Final = """
In Python, pass a function as `events=`. It gets an `Event` with the same fields. Several threads call it at the same
time, and the run waits until it returns. It must not raise exceptions. Events contain no secrets.
"""
KINDS: Final = {
    "run-started": "The run begins. `total` is the number of clusters.",
    "cluster-sent": "A cluster was sent to another process. Its events follow when it ends. `status` is `may-change` "
    "if the run may change it.",
    "observed": "Hosts and members were read.",
    "planned": "The plan is ready. `steps` has the IDs of its steps. `status` is `refused` if it was refused.",
    "notice": "`text` is something that you should know at once, such as the reason for a long wait.",
    "locked": "The cluster is locked for this run, which now reads it and plans again.",
    "wave-started": "A wave begins: steps that run in parallel.",
    "step-started": "The step `step` begins on `host`.",
    "step-progress": "A step has transferred `done` of `total` bytes of a file. At most once a second.",
    "step-finished": "A step has ended. `status` is `done`, `failed` or `skipped`.",
    "wave-finished": "The steps of the wave have ended.",
    "verified": "The checks have run.",
    "cluster-finished": "A cluster is finished. `status` is its [outcome](report.md#outcome), and `text` its headline.",
    "run-finished": "The run ends. `status` is the [exit code](exit-codes.md).",
}


def page() -> str:
    """Return the page."""
    step = "master-1/pull-image"
    example = Event(
        "step-finished", "deploy", "example", "master-1", step, "done", time="2026-01-02T03:04:05.678+00:00"
    )
    meanings = Docstring.of(Event).entries("Args")
    return blocks(
        INTRODUCTION,
        fenced(json.dumps({"time": example.time, **asdict(example)}), "json"),
        IN_PYTHON,
        "## Kinds of events",
        table(["event", "meaning"], covering(get_args(Boundary), KINDS)),
        "## Fields",
        "Every event has all fields. Those that do not apply are empty or 0.",
        table(["field", "meaning"], [(code(field.name), sentence(meanings[field.name])) for field in fields(Event)]),
    )
