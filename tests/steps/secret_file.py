"""A user's runbook that puts a secret file on each host."""

from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import put_file

PATH = "/etc/kubernetes/own.key"
TEXT = "a new PRIVATE KEY\n" * 50_000


@runbook
def secret_file(run: Run) -> None:
    for member in run.one_at_a_time():
        member.run(task=put_file, path=PATH, text=TEXT, secret=True)
    run.verify()


if __name__ == "__main__":
    script(secret_file)
