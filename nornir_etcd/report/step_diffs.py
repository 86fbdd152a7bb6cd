"""The diffs of a plan for readers: each once, although every host has its own name and addresses."""

import re
from collections import Counter
from typing import NamedTuple

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.figures import plural
from nornir_etcd.report.problems import member_names

_WORD = r"(\[[0-9a-fA-F:]+\]|[\w.-]+)"
"""An IPv6 address in a URL, or what may be a name or another address."""


class StepDiff(NamedTuple):
    """The diff of a step on one or several hosts.

    Attributes:
        hosts: their names, as text.
        title: the step.
        text: the diff of the first host.
        example: that host, if the others have their own names and addresses in its place; otherwise empty.
    """

    hosts: str
    title: str
    text: str
    example: str

    @property
    def heading(self) -> str:
        """The hosts and the step, and whose diff is shown."""
        remark = f" (shown for {self.example}; the others differ only in names and addresses)" if self.example else ""
        return f"{self.hosts}: {self.title}{remark}"

    @property
    def new_file(self) -> str:
        """The path and length of the file, if the diff does nothing but create one; otherwise empty."""
        match = re.fullmatch(r"--- /dev/null\n\+\+\+ (.+)\n@@ .*\n((?:\+.*\n)+)", self.text)
        return f"{match[1]} ({plural(len(match[2].splitlines()), 'line')})" if match else ""


def step_diffs(cluster: ClusterData, *, each_host: bool = False) -> list[StepDiff]:
    """Return the diffs of a cluster's plan. Equal ones are always returned once.

    Args:
        cluster: the cluster.
        each_host: also return those that differ only in the names and addresses of their hosts.
    """
    owners = {} if each_host else _owners(cluster)
    groups: list[list[_HostDiff]] = []
    for step in (step for step in cluster.plan if step.diff):
        diff = _HostDiff(step.host or "controller", step.title, step.diff)
        if group := next((group for group in groups if _are_alike(group[0], diff, owners)), None):
            group.append(diff)
        else:
            groups.append([diff])
    return [
        StepDiff(
            member_names(list(dict.fromkeys(diff.host for diff in group)), cluster),
            group[0].title,
            group[0].text,
            group[0].host if any(diff.text != group[0].text for diff in group) else "",
        )
        for group in groups
    ]


class _HostDiff(NamedTuple):
    host: str
    title: str
    text: str


def _owners(cluster: ClusterData) -> dict[str, str]:
    """Return the member of each name and address that belongs to only one. Certificates have its further ones."""
    names = {
        member.name: {member.name, member.address, *(name for part in member.certificates for name in part.sans)}
        for member in cluster.members
    }
    counts = Counter(name for own in names.values() for name in own)
    return {name: member for member, own in names.items() for name in own if counts[name] == 1}


def _are_alike(first: _HostDiff, second: _HostDiff, owners: dict[str, str]) -> bool:
    lines = first.text.splitlines()
    other_lines = second.text.splitlines()
    if first.title != second.title or len(lines) != len(other_lines):
        return False
    return all(
        line == other or _pattern(line, first.host, owners) == _pattern(other, second.host, owners)
        for line, other in zip(lines, other_lines, strict=True)
    )


def _pattern(line: str, host: str, owners: dict[str, str]) -> list[str | bool]:
    """Return the parts of a line, with True in the place of the host's own names and addresses.

    A line that names all members, such as the endpoints of an API server, may have the others in any order.
    """
    words = re.split(_WORD, line)
    members = [owners.get(word.strip("[]")) for word in words]
    if set(members) >= set(owners.values()):
        return [member == host if member else word for word, member in zip(words, members, strict=True)]
    return [member == host or word for word, member in zip(words, members, strict=True)]
