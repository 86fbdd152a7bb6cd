"""Show the kernel of each host beside the checks. An example of your own runbook that only reads.

nornir-etcd run runbooks/kernels.py --output report.html
"""

from nornir.core.task import Result, Task

from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import shell


def kernel(task: Task) -> Result:
    """Return the release of the kernel that runs: an ordinary Nornir task."""
    uname = shell(task, "uname -r", sudo=False, changes=False)
    return Result(task.host, result=uname.result.strip(), failed=uname.failed, exception=uname.exception)


@runbook(reads_only=True)
def kernels(run: Run) -> None:
    """Show the kernel of each host, and check the clusters. Changes nothing."""
    run.read(task=kernel)
    run.verify()


if __name__ == "__main__":
    script(kernels)
