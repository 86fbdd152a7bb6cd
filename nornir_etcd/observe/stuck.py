"""Looks at an etcd from its host if its process runs and does not answer."""

import re

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import ClusterState, is_healthy
from nornir_etcd.model.stuck import Client, ProcessView, Thread
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts


def silent_processes(observation: ClusterObservation) -> list[str]:
    """Return the hosts whose etcd runs, and neither serves a read nor refuses it."""
    endpoints = observation.endpoints
    silent = [name for name, endpoint in endpoints.items() if not is_healthy(endpoint) and endpoint.refusal is None]
    return [name for name in silent if observation.hosts[name].pid]


def observe_processes(nr: Nornir, state: ClusterState) -> dict[str, Maybe[ProcessView]]:
    """Return what the hosts of `silent_processes` show about them, by host name. This takes one round trip."""
    return run_on_hosts(nr, _read_process, hosts=silent_processes(state.observation), state=state)


def _read_process(task: Task, state: ClusterState) -> Maybe[ProcessView]:
    member = state.member(task.host.name)
    script = load_scripts("observe/stuck.sh", pid=member.host.pid, port=member.client_port)
    deadline = member.settings.etcd_host_timeout
    config = task.nornir.config
    done = read_or_unknown(lambda: run_script(task.host, config, script, deadline=deadline, purpose="inspect etcd"))
    return done if isinstance(done, Unknown) else parse_view(done.stdout.decode(errors="replace"))


def parse_view(text: str) -> ProcessView:
    """Parse the output of stuck.sh. Other lines are skipped."""
    numbers = {name: int(number) for name, number in re.findall(r"(?m)^(limit|files|waiting) (\d{1,19})$", text)}
    client = None
    if row := re.search(r'(?m)^client (\d{1,9}) (\d{1,9}) (?:"([ -~]{1,15})",pid=(\d+)|\[?([0-9a-f.:]+))', text):
        client = Client(row[5] or f"{row[3]} (pid {row[4]}) on its host", int(row[2]), int(row[1]))
    threads = re.findall(r"(?m)^thread \d+ ([A-Za-z]) \d+ ([\w.]{1,80}) ?([ -~]{0,200})", text)
    return ProcessView(
        numbers.get("limit"),
        numbers.get("files", 0),
        numbers.get("waiting"),
        client,
        tuple(Thread(*fields) for fields in threads),
        is_frozen="frozen" in text.splitlines(),
    )
