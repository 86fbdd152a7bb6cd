"""A user's runbook that drains one node, and then works on its host."""

from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import shell

SERVICED = "/etc/serviced"


@runbook
def service(run: Run) -> None:
    for member in run.one_at_a_time(is_done=lambda member: member.name != "node-2"):
        member.drain(timeout=90)
        member.run(task=shell, command=f"touch {SERVICED}")
    run.verify()


if __name__ == "__main__":
    script(service)
