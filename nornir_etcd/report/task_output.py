"""Prepares the output of users' tasks for reports: groups it, shortens it, and finds the line with an error."""

import re
from collections import defaultdict
from typing import NamedTuple

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.figures import plural
from nornir_etcd.report.problems import member_names
from nornir_etcd.util.escape import escape_controls

LAST_LINES = 10
"""The number of lines that a shortened output keeps from its end, where programs print their result or error."""
MAX_LINE_CHARACTERS = 200
"""The maximum number of characters in each line of a shortened output."""

_APT_SUMMARY = r"E: (Sub-process \S*dpkg |Some index files |Unable to (fetch some|lock|acquire) )|N: "
"""The pattern for the general lines with which apt ends after a failure, whatever the cause was."""
_APT_CAUSE = r"(?m)^(?:E: .*|dpkg: (?:error|unrecoverable).*(?:\n .*)?)"
_DPKG_CONSEQUENCE = "dependency problems - leaving"


class TaskOutput(NamedTuple):
    """The output of a task, with the hosts on which it was the same."""

    hosts: str
    title: str
    text: str


def outputs(cluster: ClusterData) -> list[TaskOutput]:
    """Return each output in the plan, once if it is the same on several hosts."""
    hosts: defaultdict[tuple[str, str], dict[str, None]] = defaultdict(dict)
    for step in cluster.plan:
        if step.output.strip():
            hosts[step.title, plain_lines(step.output)][step.host or "controller"] = None
    return [TaskOutput(member_names(list(names), cluster), title, text) for (title, text), names in hosts.items()]


def plain_lines(output: str) -> str:
    """Return an output with newlines for carriage returns, which dpkg and curl print, and none at either end."""
    return re.sub(r"\r\n?", "\n", output).strip("\n")


def shortened(output: str) -> str:
    """Return the last lines of an output, each of limited length, after a line that says how many were omitted."""
    lines = plain_lines(output).split("\n")
    if len(lines) > LAST_LINES + 1:
        lines = [f"[{plural(len(lines) - LAST_LINES, 'earlier line')} left out]", *lines[-LAST_LINES:]]
    return "\n".join(map(_truncate, lines))


def failure_line(output: str) -> str:
    """Return the line that explains a failed task: the last line of its output that contains a word.

    If that line is only apt's general summary, return the specific error above it.
    """
    text = re.sub(r"\x1b\[[0-9;]*[A-Za-z]", "", plain_lines(output))
    line = next((line for line in reversed(text.split("\n")) if re.search(r"\w", line)), "")
    if re.match(_APT_SUMMARY, line):
        errors = reversed(re.findall(_APT_CAUSE, text))
        causes = (error for error in errors if not re.match(_APT_SUMMARY, error) and _DPKG_CONSEQUENCE not in error)
        line = next(causes, line)
    return _truncate(escape_controls(" ".join(line.split())))


def _truncate(line: str) -> str:
    return line if len(line) <= MAX_LINE_CHARACTERS else f"{line[: MAX_LINE_CHARACTERS - 3]}..."
