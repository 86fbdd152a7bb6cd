"""The page of the public tasks, from their signatures and docstrings."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import Final

from docs.generator.markdown import blocks, code, codes, paragraph, table
from docs.generator.source import Docstring, argument_rows, argument_table, covering, raised, sentence, signature_block
from nornir_etcd import tasks
from nornir_etcd.apply.data.backup import SavedBackup
from nornir_etcd.apply.data.database import SavedSnapshot
from nornir_etcd.observe.reading import KeyValue

INTRODUCTION: Final = """
# Tasks

Import these Nornir tasks from `nornir_etcd.tasks`. [Use the tasks](../python/tasks.md) has examples.

The tasks whose names begin with `etcd_`, `put_file` and `shell` run on any selection of hosts:
`nr.run(task=etcd_status)`. If a member cannot be read, the result of its host has failed, with the reason in one line.

All others carry out single [steps](steps.md) or run checks, and need the host's cluster.

```python
from nornir_etcd import clusters_in, load_workspace
from nornir_etcd.tasks import pull_image

nr = load_workspace()
(cluster,), warnings = clusters_in(nr.inventory)
nr.run(task=pull_image, cluster=cluster)
```

`nr.run` runs a task on all hosts at once, and without the [safety checks](steps.md#the-gate). So a task that would
disturb a serving member or API server [fails instead](../python/tasks.md#tasks-that-would-disturb-a-member) with
`StepFailed`. Call a [command's function](python.md), or name the task in [a runbook](../python/runbooks.md).
"""
COMMON: Final = {
    "task": "Nornir passes it.",
    "cluster": "The host's cluster, from `clusters_in`. It has all members, even if your Nornir object is filtered.",
    "dry_run": "True: change nothing, and report what would change. None: as Nornir is configured.",
}
FILES: Final = "writes files on the host"
LIST: Final = "changes the member list"
RESTART: Final = "restarts the member"
CHANGES: Final = {
    "add_learner": LIST,
    "await_learner": "",
    "await_member": "",
    "await_version": "",
    "check_certificates": "",
    "check_cluster": "",
    "check_data": "",
    "check_deployment": "",
    "check_hosts": "",
    "check_members": "",
    "clear_member": "stops the member, and renames or deletes its data",
    "container_log": "",
    "create_ca": "writes files on the controller",
    "disarm_corrupt_alarm": "disarms an alarm",
    "enable_downgrade": "lowers the versions of the cluster and of its storage",
    "etcd_alarms": "",
    "etcd_get": "",
    "etcd_health": "",
    "etcd_members": "",
    "etcd_status": "",
    "issue_apiserver": "writes files on the controller",
    "issue_certificate": "writes files on the controller",
    "issue_client": "writes files on the controller",
    "join_member": "",
    "move_leader": "changes the leader",
    "place_apiserver_files": FILES,
    "place_files": FILES,
    "promote_member": LIST,
    "pull_image": "adds an image or programs to the host",
    "put_file": "writes a file on the host",
    "rehearse_upgrade": "starts etcd on a temporary copy of the data",
    "remove_member": LIST,
    "replace_etcd_servers": "restarts the API server",
    "replace_manifest": RESTART,
    "restart_member": "",
    "roll_back_member": RESTART,
    "save_backup": "adds a backup, and deletes expired ones",
    "save_snapshot": "adds a snapshot, and deletes older ones",
    "shell": "whatever your command does",
    "update_peer_url": LIST,
    "upgrade_member": RESTART,
    "write_apiserver_manifest": "restarts the API server",
    "write_manifest": "starts or restarts the member",
}
"""What each task changes; empty if it only reads or waits."""
RESULTS: Final = {
    "etcd_alarms": "A list with a dictionary for each alarm: `member_id` and `alarm`.",
    "etcd_health": "A dictionary with `healthy` and `read_seconds`.",
    "etcd_members": "A list with a dictionary for each member: `member_id`, `name`, `peer_urls`, `client_urls` and "
    "`is_learner`.",
    "etcd_status": "A dictionary with `member_id`, `leader`, `role`, `errors`, `version`, `db_size`, `db_size_in_use`, "
    "`raft_term`, `raft_index`, `raft_applied_index` and `revision`. IDs are hexadecimal, as in etcdctl.",
}
"""The results that docstrings do not describe."""


def _dry_run(name: str) -> str:
    if name == "shell":
        return "is skipped, unless `changes=False`"
    return "only reports" if "dry_run" in inspect.signature(getattr(tasks, name)).parameters else "runs"


def _section(name: str) -> Iterator[str]:
    task = getattr(tasks, name)
    docstring = Docstring.of(task)
    yield f"### {name}"
    yield signature_block(name, task)
    yield docstring.text
    yield argument_table(row for argument, row in argument_rows(task, COMMON).items() if argument not in COMMON)
    if result := docstring.sections.get("Returns") or RESULTS.get(name):
        yield paragraph(f"Returns: {result.replace('changed', '`changed`', result.startswith('changed'))}")
    yield raised(task)


def _results() -> Iterator[str]:
    yield "## Results"
    yield "### KeyValue"
    yield Docstring.of(KeyValue).text
    yield paragraph(f"It has {codes(KeyValue._fields)}. `value` is bytes, and `text` is the value as text.")
    for kind in (SavedBackup, SavedSnapshot):
        meanings = Docstring.of(kind).entries("Attributes")
        meanings |= {name: member.__doc__ or "" for name, member in vars(kind).items() if isinstance(member, property)}
        yield f"### {kind.__name__}"
        yield table(["attribute", "meaning"], [(code(name), sentence(text)) for name, text in meanings.items()])


def page() -> str:
    """Return the page."""
    covering(tasks.__all__, CHANGES)
    simple = [name for name in tasks.__all__ if "cluster" not in inspect.signature(getattr(tasks, name)).parameters]
    of_cluster = [name for name in tasks.__all__ if name not in simple]
    rows = [
        (f"[`{name}`](#{name})", CHANGES[name] or "changes nothing", _dry_run(name)) for name in (*simple, *of_cluster)
    ]
    return blocks(
        INTRODUCTION,
        table(["task", "effect", "in a dry run, it"], rows),
        "These arguments mean the same for all tasks that have them:",
        table(["argument", "meaning"], [(code(name), text) for name, text in COMMON.items()]),
        "## Tasks for any selection of hosts",
        *(text for name in simple for text in _section(name)),
        "## Tasks for a cluster",
        *(text for name in of_cluster for text in _section(name)),
        *_results(),
    )
