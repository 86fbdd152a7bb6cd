"""Write a note on one host at a time, and set a mark for the load balancer meanwhile."""

from shlex import quote
from typing import Annotated

from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import shell


@runbook
def mark(run: Run, note: Annotated[str, "The text of the note."] = "patched") -> None:
    """Write a note, one host at a time."""
    for member in run.one_at_a_time():
        member.run(task=shell, command="touch /run/etcd-maintenance")
        try:
            member.run(task=shell, name="write the note", command=f"echo {quote(note)} > /run/note")
        finally:
            member.run(task=shell, command="rm -f /run/etcd-maintenance")
    run.verify()


if __name__ == "__main__":
    script(mark)
