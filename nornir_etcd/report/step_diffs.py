"""Groups the diffs of a plan, so that diffs that differ only in each host's name and addresses are shown once."""

import re
from collections import Counter
from typing import NamedTuple

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.step import TASK, StepReport
from nornir_etcd.report.figures import plural
from nornir_etcd.report.problems import member_names

_WORD = r"(\[[0-9a-fA-F:]+\]|[\w.-]+)"
"""The pattern for a word that may identify a host: a name, an IPv4 address, or an IPv6 address in brackets."""


class StepDiff(NamedTuple):
    """The diff of a step on one or several hosts.

    Attributes:
        hosts: the names of the hosts, as text.
        title: the title of the step.
        text: the diff of the first host.
        example: the name of the first host if the diffs differ in names and addresses; empty if they are equal.
    """

    hosts: str
    title: str
    text: str
    example: str

    @property
    def heading(self) -> str:
        """The line above the diff: the hosts, the step and, if their diffs differ, the host whose diff is shown."""
        remark = f" (shown for {self.example}; the others differ only in names and addresses)" if self.example else ""
        return f"{self.hosts}: {self.title}{remark}"

    @property
    def new_file(self) -> str:
        """The path and length of the file, if the diff does nothing but create one; otherwise empty."""
        match = re.fullmatch(r"--- /dev/null\n\+\+\+ (.+)\n@@ .*\n((?:\+.*\n)+)", self.text)
        return f"{match[1]} ({plural(len(match[2].splitlines()), 'line')})" if match else ""


def step_diffs(cluster: ClusterData, *, each_host: bool = False) -> list[StepDiff]:
    """Return the diffs of a cluster's plan, grouped so that equal diffs appear once.

    Args:
        cluster: the cluster's report.
        each_host: do not group diffs that differ only in the names and addresses of their hosts.
    """
    owners = {} if each_host else _members_by_address(cluster)
    groups: list[list[_HostDiff]] = []
    for step in filter(_text_to_review, cluster.plan):
        diff = _HostDiff(step.host or "controller", step.title, _text_to_review(step))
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


def _text_to_review(step: StepReport) -> str:
    """Return a step's diff. A user's task whose name stands in place of its command shows that command instead."""
    if step.action == TASK and step.target:
        return "$ " + "\n  ".join(step.target.strip().splitlines())
    return step.diff


class _HostDiff(NamedTuple):
    host: str
    title: str
    text: str


def _members_by_address(cluster: ClusterData) -> dict[str, str]:
    """Map each name and address that only one member has to that member. The SANs of its certificates count too."""
    names = {
        member.name: {member.name, member.address, *(name for part in member.certificates for name in part.sans)}
        for member in cluster.members
    }
    counts = Counter(name for aliases in names.values() for name in aliases)
    return {name: member for member, aliases in names.items() for name in aliases if counts[name] == 1}


def _are_alike(first: _HostDiff, second: _HostDiff, owners: dict[str, str]) -> bool:
    lines = first.text.splitlines()
    other_lines = second.text.splitlines()
    if first.title != second.title or len(lines) != len(other_lines):
        return False
    return all(
        line == other or _comparable_words(line, first.host, owners) == _comparable_words(other, second.host, owners)
        for line, other in zip(lines, other_lines, strict=True)
    )


def _comparable_words(line: str, host: str, owners: dict[str, str]) -> list[str | bool]:
    """Split a diff line for comparison between hosts: the host's own names and addresses are replaced by True.

    If the line names all members, as the endpoints of an API server do, the other members are replaced by False, so
    that their order does not matter.
    """
    words = re.split(_WORD, line)
    members = [owners.get(word.strip("[]")) for word in words]
    if set(members) >= set(owners.values()):
        return [member == host if member else word for word, member in zip(words, members, strict=True)]
    return [member == host or word for word, member in zip(words, members, strict=True)]
