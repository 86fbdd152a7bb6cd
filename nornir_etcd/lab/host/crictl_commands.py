"""Replaces crictl on lab hosts, because neither Debian, PyPI nor conda-forge has it.

It has the subcommands and flags that the program uses, and no others; logs cannot follow. It reads from the runtime's
CRI, and has the output and exit codes of the real crictl (recorded from v1.36, compared by
tests/contract/test_crictl_shapes.py). On a host with Docker, it supports what the lab's cri-dockerd supports.
"""

import argparse
import functools
import json
import os
import re
import socket
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NoReturn

from nornir_etcd.lab.host.cri_client import RuntimeCallError, call_cri, go_quote, klog, pull_cri_image

# crictl's settings for text/tabwriter: the minimum width of a cell, and the space after the longest text.
_MIN_CELL_WIDTH = 20
_PADDING = 3


@functools.cache
def crictl_parser() -> argparse.ArgumentParser:
    """Return the parser for crictl's command line."""
    parser = argparse.ArgumentParser(prog="crictl", description="stand-in for crictl on a lab host")
    commands = parser.add_subparsers(required=True)
    for name, action in (
        ("ps", _list_containers),
        ("pods", _list_pods),
        ("images", _list_images),
        ("inspect", _inspect_container),
        ("logs", _print_logs),
        ("pull", _pull_image),
        ("version", _print_version),
    ):
        command = commands.add_parser(name)
        command.set_defaults(action=action)
        if name in {"ps", "pods", "images"}:
            command.add_argument("-q", "--quiet", action="store_true")
            command.add_argument("-o", "--output", default="table")
        if name in {"ps", "pods"}:
            command.add_argument("-l", "--latest", action="store_true")
            command.add_argument("--label", action="append", default=[])
            for flags in (("-s", "--state"), ("--name",), ("--id",)):
                command.add_argument(*flags, default="")
    commands.choices["ps"].add_argument("-a", "--all", action="store_true")
    commands.choices["logs"].add_argument("--tail", type=int, default=-1)
    commands.choices["logs"].add_argument("id")
    commands.choices["inspect"].add_argument("id")
    commands.choices["pull"].add_argument("image")
    return parser


def run_crictl() -> None:
    """Run one command. If it fails, print a logfmt line on stderr and exit with 1."""
    options = crictl_parser().parse_args()
    try:
        _check_runtime()
        options.action(options)
    except RuntimeCallError as error:
        exit_with_error(str(error))


def _check_runtime() -> None:
    """Connect to the runtime, as crictl does before every command. On failure, print the text of Go's dialer."""
    endpoint = Path("/etc/crictl.yaml").read_text(encoding="utf-8").partition("unix://")[2].split()[0]
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        try:
            connection.connect(endpoint)
        except OSError as error:
            reason = os.strerror(error.errno or 0).lower()
            dial = f"transport: Error while dialing: dial unix {endpoint}: connect: {reason}"
            exit_with_error(
                f'validate service connection: validate CRI v1 runtime API for endpoint "unix://{endpoint}": '
                f'rpc error: code = Unavailable desc = connection error: desc = "{dial}"'
            )


def _list_containers(options: argparse.Namespace) -> None:
    """Run `crictl ps`: list running containers, or containers in any state with -a or --latest."""
    state = options.state or ("" if options.all or options.latest else "running")
    containers = _list_selected(options, state and f"container_{state}", "containers", "ListContainers", "containers")
    head = ["CONTAINER", "IMAGE", "CREATED", "STATE", "NAME", "ATTEMPT", "POD ID", "POD", "NAMESPACE"]
    rows = [
        [
            container["id"][:13],
            container["image"]["image"].removeprefix("sha256:")[:13],
            f"{max(0, int(time.time()) - int(container['createdAt']) // 10**9)} seconds ago",
            container["state"].removeprefix("CONTAINER_").capitalize(),
            container["metadata"]["name"],
            str(container["metadata"]["attempt"]),
            container["podSandboxId"][:13],
            container["labels"].get("io.kubernetes.pod.name", "unknown"),
            container["labels"].get("io.kubernetes.pod.namespace", "unknown"),
        ]
        for container in containers
    ]
    _print_listing(options, "containers", containers, head, rows)


def _list_pods(options: argparse.Namespace) -> None:
    """Run `crictl pods`: list the Pod sandboxes."""
    state = options.state and f"sandbox_{options.state}"
    pods = _list_selected(options, state, "pod sandboxes", "ListPodSandbox", "items")
    rows = []
    for pod in pods:
        state = "Ready" if pod["state"] == "SANDBOX_READY" else "NotReady"
        metadata = pod["metadata"]
        rows.append([pod["id"][:13], state, metadata["name"], metadata["namespace"], str(metadata["attempt"])])
    _print_listing(options, "items", pods, ["POD ID", "STATE", "NAME", "NAMESPACE", "ATTEMPT"], rows)


def _list_images(options: argparse.Namespace) -> None:
    """Run `crictl images`: list the runtime's images."""
    images = _call_list("images", "ListImages", "images", {})
    images.sort(key=lambda image: image["repoTags"] + image["repoDigests"])
    rows = []
    for image in images:
        repository, _, tag = (image["repoTags"] or ["<none>:<none>"])[0].rpartition(":")
        rows.append([repository, tag, image["id"].removeprefix("sha256:")[:13], human_size(int(image["size"]))])
    _print_listing(options, "images", images, ["IMAGE", "TAG", "IMAGE ID", "SIZE"], rows)


def _list_selected(options: argparse.Namespace, state: str, title: str, method: str, key: str) -> list[dict[str, Any]]:
    """List containers or sandboxes, newest first. crictl itself filters by name, the CRI by everything else."""
    labels = dict(label.split("=", 1) for label in options.label)
    filters = {"id": options.id, "labelSelector": labels} | ({"state": {"state": state.upper()}} if state else {})
    resources = _call_list(title, method, key, filters)
    resources = [resource for resource in resources if re.search(options.name, resource["metadata"]["name"])]
    resources.sort(key=lambda resource: int(resource["createdAt"]), reverse=True)
    return resources[:1] if options.latest else resources


def _call_list(title: str, method: str, key: str, filters: dict[str, Any]) -> list[dict[str, Any]]:
    try:
        resources: list[dict[str, Any]] = call_cri(method, {"filter": filters})[key]
    except RuntimeCallError as error:
        exit_with_error(f"list {title}: {error}")
    return resources


def _print_listing(
    options: argparse.Namespace, key: str, resources: list[dict[str, Any]], head: list[str], rows: list[list[str]]
) -> None:
    """Print a listing as IDs, JSON or a table."""
    if options.quiet:
        _print_lines(*(resource["id"] for resource in resources))
    elif options.output == "json":
        _print_lines(json.dumps({key: resources}, indent=2, ensure_ascii=False))
    else:
        print_columns(head, rows)


def print_columns(head: list[str], rows: Iterable[list[str]]) -> None:
    """Print a table like Go's text/tabwriter."""
    lines = [head, *rows]
    widths = [max(_MIN_CELL_WIDTH, *(len(line[column]) + _PADDING for line in lines)) for column in range(len(head))]
    for line in lines:
        cells = [cell.ljust(width) for cell, width in zip(line, widths, strict=True)]
        _print_lines("".join(cells[:-1]) + line[-1])


def human_size(size: int) -> str:
    """Format a size like crictl: three digits and a decimal unit."""
    number = float(size)
    unit = "B"
    for larger_unit in ("kB", "MB", "GB"):
        if number < 1000:  # noqa: PLR2004 - a decimal unit
            break
        number = number / 1000
        unit = larger_unit
    return f"{number:.3g}{unit}"


def _inspect_container(options: argparse.Namespace) -> None:
    """Run `crictl inspect`. Unlike the real crictl, this prints the times in `status` as numbers."""
    response = call_cri("ContainerStatus", {"containerId": options.id, "verbose": True})
    details = {name: json.loads(text) for name, text in response.get("info", {}).items()}
    _print_lines(json.dumps({**details, "status": response["status"]}, indent=2, sort_keys=True))


def _print_logs(options: argparse.Namespace) -> None:
    """Run `crictl logs`: print the CRI log file. Its lines are `time stream P|F text`; P marks a partial line."""
    try:
        path = call_cri("ContainerStatus", {"containerId": options.id})["status"]["logPath"]
    except RuntimeCallError as error:
        # crictl's client library also reports a missing container, so there are two lines.
        problem = f"err={go_quote(str(error))} containerID={go_quote(options.id)}"
        klog("remote_runtime.go:569", f'"ContainerStatus from runtime service failed" {problem}')
        raise
    try:
        with Path(path).open("rb") as log:
            lines = log.readlines()
    except OSError as error:
        exit_with_error(f"failed to try resolving symlinks in path {go_quote(path)}: {error.strerror}")
    for line in lines if options.tail < 0 else lines[len(lines) - min(options.tail, len(lines)) :]:
        _, stream, tag, text = line.split(b" ", 3)
        output = sys.stderr.buffer if stream == b"stderr" else sys.stdout.buffer
        output.write(text.rstrip(b"\n") if tag == b"P" else text)


def _pull_image(options: argparse.Namespace) -> None:
    """Run `crictl pull`: pull an image and print its reference."""
    try:
        _print_lines(f"Image is up to date for {pull_cri_image(options.image)}")
    except RuntimeCallError as error:
        exit_with_error(f"pulling image: {error.description}")


def _print_version(_: argparse.Namespace) -> None:
    """Run `crictl version`: print the name and versions of the runtime."""
    response = call_cri("Version")
    for name in ("version", "runtimeName", "runtimeVersion", "runtimeApiVersion"):
        _print_lines(f"{name[0].upper()}{name[1:]}:  {response[name]}")


def _print_lines(*lines: str) -> None:
    sys.stdout.write("".join(f"{line}\n" for line in lines))


def exit_with_error(message: str) -> NoReturn:
    """Exit like crictl when it fails: with a line on stderr and exit code 1."""
    stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    sys.stderr.write(f"time={go_quote(stamp)} level=fatal msg={go_quote(message)}\n")
    sys.exit(1)
