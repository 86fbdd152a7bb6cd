"""Sends HTTP requests from a host, with client certificates that are on that host."""

import re
import secrets
from collections.abc import Sequence
from itertools import chain
from typing import NamedTuple

from nornir.core.task import Task

from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd_client.https import HttpAnswer
from nornir_etcd.observe.scripts.processes import ObservedProcess
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

REQUEST_SECONDS = 5
"""Time limit for one request."""
MAX_RESPONSE_BYTES = 2**20
"""Maximum bytes of one response. /metrics of a busy etcd has a few hundred kilobytes."""
NO_CURL = Unknown("the host has no curl")


class CurlRequest(NamedTuple):
    """A GET request, with the paths of the certificates and keys to try, in order."""

    url: str
    credentials: Sequence[tuple[str, str]]


def get_on_host(
    task: Task, requests: Sequence[CurlRequest], purpose: str, owner: ObservedProcess | None = None
) -> list[Maybe[HttpAnswer]]:
    """Send GET requests with curl on the host, in one round trip, and return the responses in the same order.

    Args:
        task: the Nornir task.
        requests: the requests.
        purpose: the words that complete "failed to ..." in an error message.
        owner: the process whose flags name the URLs and files. curl runs with its permissions; by default, as root.

    Raises:
        RemoteError: the script could not be run.
    """
    token = secrets.token_hex(8)
    process = {"owner": owner.pid, "started": owner.started} if owner else {"owner": "", "started": ""}
    functions = load_scripts(
        *IDENTITY, "observe/curl.sh", token=token, seconds=REQUEST_SECONDS, limit=MAX_RESPONSE_BYTES, **process
    )
    calls = [shell_call("get", request.url, *chain.from_iterable(request.credentials)) for request in requests]
    attempts = sum(len(request.credentials) + 1 for request in requests)
    script = "\n".join([functions, *calls])
    done = run_script(task.host, task.nornir.config, script, deadline=REQUEST_SECONDS * (attempts + 1), purpose=purpose)
    outputs = done.stdout.split(f"\n{token}\n".encode())[:-1]
    return [_parse_response(output) for output in outputs] if outputs else [NO_CURL] * len(requests)


def _parse_response(output: bytes) -> Maybe[HttpAnswer]:
    body, _, last_line = output.rpartition(b"\n")
    if status := re.fullmatch(rb"(\d{3}) 0", last_line):
        return HttpAnswer(int(status[1]), body)
    error = re.search(rb"curl: .{0,200}", output)
    return Unknown(error[0].decode(errors="replace") if error else "curl has failed without a message")
