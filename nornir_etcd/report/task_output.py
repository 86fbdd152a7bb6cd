"""What users' tasks have returned, as lines for readers."""

import re
from collections import defaultdict
from typing import NamedTuple

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.figures import plural
from nornir_etcd.report.problems import member_names
from nornir_etcd.util.escape import harmless

LAST_LINES = 10
"""Lines of a shortened output. It keeps the end, where programs print their result or their error."""
LINE_LENGTH = 200
"""Characters of each line in a shortened output."""

_APT_SUMMARY = r"E: (Sub-process \S*dpkg |Some index files |Unable to (fetch some|lock|acquire) )|N: "
"""apt ends with such a line, whatever the cause was."""
_APT_CAUSE = r"(?m)^(?:E: .*|dpkg: (?:error|unrecoverable).*(?:\n .*)?)"
_DPKG_CONSEQUENCE = "dependency problems - leaving"


class Output(NamedTuple):
    """The output of a task, with the hosts on which it was the same."""

    hosts: str
    title: str
    text: str


def outputs(cluster: ClusterData) -> list[Output]:
    """Return each output in the plan, once if it is the same on several hosts."""
    hosts: defaultdict[tuple[str, str], dict[str, None]] = defaultdict(dict)
    for step in cluster.plan:
        if step.output.strip():
            hosts[step.title, plain_lines(step.output)][step.host or "controller"] = None
    return [Output(member_names(list(names), cluster), title, text) for (title, text), names in hosts.items()]


def plain_lines(output: str) -> str:
    """Return an output with one kind of line break, and none at its end. dpkg and curl end lines with a return."""
    return re.sub(r"\r\n?", "\n", output).strip("\n")


def shortened(output: str) -> str:
    """Return the last lines of an output, each of limited length, after a line that counts the others."""
    lines = plain_lines(output).split("\n")
    if len(lines) > LAST_LINES + 1:
        lines = [f"[{plural(len(lines) - LAST_LINES, 'earlier line')} left out]", *lines[-LAST_LINES:]]
    return "\n".join(map(_cut, lines))


def failure_line(output: str) -> str:
    """Return the last line of a failed task that has a word. If apt only sums up there, return the cause above it."""
    text = re.sub(r"\x1b\[[0-9;]*[A-Za-z]", "", plain_lines(output))
    line = next((line for line in reversed(text.split("\n")) if re.search(r"\w", line)), "")
    if re.match(_APT_SUMMARY, line):
        errors = reversed(re.findall(_APT_CAUSE, text))
        causes = (error for error in errors if not re.match(_APT_SUMMARY, error) and _DPKG_CONSEQUENCE not in error)
        line = next(causes, line)
    return _cut(harmless(" ".join(line.split())))


def _cut(line: str) -> str:
    return line if len(line) <= LINE_LENGTH else f"{line[: LINE_LENGTH - 3]}..."
