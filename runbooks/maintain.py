"""Defragment, compact, repair a full database and spread leaders, if that is due.

`nornir-etcd maintain`, `nightly` and their functions run this file. Put your own task before or after each member's
pause: `member.run(task=...)`.
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script


@runbook(options_of=nornir_etcd.maintain)
def maintain(run: Run) -> None:
    """Defragment, compact, repair a full database and spread leaders, if that is due."""
    for member in run.plan(nornir_etcd.maintain).one_at_a_time():
        member.apply()


if __name__ == "__main__":
    script(maintain)
