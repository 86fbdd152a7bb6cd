"""The part of a report that describes one step of the plan, and its result."""

from enum import StrEnum
from typing import Annotated

from pydantic import Field

from nornir_etcd.report.part import Part, Time
from nornir_etcd.report.refusal import RefusalReport

TASK = "task"
"""The action of a step that ran a user's task. Its reason is the task's name, command or path."""
REBOOT = "reboot"
"""The action of a step that rebooted a host."""
AWAIT_APISERVER = "await-apiserver"
"""The name of a turn's task that waits for an API server on another host."""
AWAIT_NODE = "await-node"
"""The name of a turn's task that waits for the host's node."""
TEST_RESTORE_ACTION = "prove-backup"
"""The action of a step that restored a backup into a temporary etcd."""
MAX_TITLE_CHARACTERS = 60


class StepStatus(StrEnum):
    """The result of a step in the plan."""

    PLANNED = "planned"  # The steps of a dry run keep this status.
    DONE = "done"
    FAILED = "failed"
    SKIPPED = "skipped"  # The run has ended earlier, a runbook has left it out, or it is not possible.

    __str__ = str.__str__


class StepReport(Part):
    """A step in the plan, and its result."""

    id: Annotated[str, Field(description="Unique in the plan, such as master-1/pull-image")]
    host: Annotated[str, Field(description="Where it runs; empty for a step on the controller")]
    action: Annotated[str, Field(description="What it does; task for a user's task")]
    reason: Annotated[str, Field(description="Why it is needed")]
    disruptive: Annotated[bool, Field(description="Whether a member stops or pauses")]
    margin: Annotated[str, Field(description="Voters that keep running during the step; empty if none stops")] = ""
    precondition: Annotated[str, Field(description="What must hold before it starts")]
    proof: Annotated[str, Field(description="What shows that it has worked")]
    undo: Annotated[str, Field(description="How to undo it")]
    diff: Annotated[str, Field(description="What it changes")] = ""
    target: Annotated[
        str, Field(description="What it aims at, such as the command of a task with a name. `--plan` compares it")
    ] = ""
    digest: Annotated[
        str, Field(description="In a plan: the digest of the code and arguments of a user's task that are not shown")
    ] = ""
    content_digest: Annotated[
        str, Field(description="In a plan: the digest of the file or the diff of a user's task that is not shown")
    ] = ""
    status: Annotated[StepStatus, Field(description="Its result")] = StepStatus.PLANNED
    started_at: Annotated[Time | None, Field(description="When it began; null if it was not started")] = None
    seconds: Annotated[float, Field(ge=0.0, description="How long it took")] = 0.0
    error: Annotated[str, Field(description="Why it failed")] = ""
    refusal: Annotated[RefusalReport | None, Field(description="Why it was not started; null unless refused")] = None
    log: Annotated[list[str], Field(description="Last lines of etcd's log, if the step failed")] = []
    pause_seconds: Annotated[float | None, Field(description="How long a defragmented member did not answer")] = None
    changed: Annotated[
        bool | None,
        Field(description="Whether it changed a host, etcd or the controller's files; null if unknown or not run"),
    ] = None
    output: Annotated[str, Field(description="What a user's task returned, as text: its last 100,000 characters")] = ""
    task_name: Annotated[str, Field(description="The name of a user's task; empty for other steps")] = ""
    quiet: Annotated[
        bool, Field(description="Whether the terminal shows it only with -v, unless it fails or changes something")
    ] = False

    @property
    def label(self) -> str:
        """The step's name in a table: the name of a user's task, or else the action."""
        return self.task_name or self.action

    @property
    def detail(self) -> str:
        """The step's reason, or nothing if that would only repeat its label."""
        return "" if self.reason == self.label else self.reason

    @property
    def title(self) -> str:
        """The step's action. For a user's task, the beginning of its name or command follows."""
        if self.action != TASK:
            return self.action
        name = " ".join(self.reason.split())
        return f"{TASK} {name if len(name) <= MAX_TITLE_CHARACTERS else f'{name[: MAX_TITLE_CHARACTERS - 3]}...'}"

    @property
    def state(self) -> str:
        """The step's status as it is shown: a user's task that is done shows `changed` or `unchanged` instead.

        Other steps need no such distinction, because they only run if they are needed.
        """
        if self.action == TASK and self.status is StepStatus.DONE and self.changed is not None:
            return "changed" if self.changed else "unchanged"
        return self.status.value
