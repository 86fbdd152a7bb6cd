"""Reads the records that runs have left on the hosts."""

from collections.abc import Collection

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.history import HISTORY_FILE, MAX_FILE_BYTES, PastRun, merge_records, parse_records
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Unknown


def observe_history(nr: Nornir, cluster: Cluster, hosts: Collection[str]) -> tuple[list[PastRun], list[str]]:
    """Return a cluster's runs as these hosts know them, the oldest first, and why some hosts could not be read."""
    answers = run_on_hosts(nr, _read_history, _without_second_name, hosts, cluster=cluster).values()
    # The hosts have nearly the same lines, so each is parsed once.
    lines = {line for content in answers if not isinstance(content, Unknown) for line in content.splitlines()}
    records = (record for record in parse_records(b"\n".join(lines)) if record.cluster == cluster.name)
    return merge_records(records), [answer.reason for answer in answers if isinstance(answer, Unknown)]


def _without_second_name(host: str, error: Unknown) -> Unknown:
    """Return a host's error, which already names the host."""
    return Unknown(error.reason.removeprefix(f"{host}: "))


def _read_history(task: Task, cluster: Cluster) -> bytes:
    script = f"[ ! -f {HISTORY_FILE} ] || tail -c {2 * MAX_FILE_BYTES} {HISTORY_FILE}"
    timeout = cluster.member(task.host.name).settings.etcd_host_timeout
    return run_script(task.host, task.nornir.config, script, deadline=timeout, purpose="read the history").stdout
