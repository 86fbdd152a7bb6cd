"""Only deployment/runtimes/identity.sh searches for processes, because any user can give a process the name of ours."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import nornir_etcd

PACKAGE = Path(nornir_etcd.__file__).parent
SEARCH = re.compile(
    r"\bproc/[^\s/]*[*?](?!/(?:fd|stat)\b|[\")])|\b(?:pgrep|pkill|pidof|killall|candidates_named|etcd_candidates)\b"
    r"|\b(?:ls|find|cd) (?:-\w+ )*/proc/?(?![\w/${\[])|(?:^|[|;&(\"'])\s*ps (?:-|a)",
    re.MULTILINE,
)
"""Open files and sessions (`fd`, `stat`) may be listed: these are no names."""
ALLOWED = {
    "observe/activity/host/processes.awk": ["proc/[0-9]*"],  # it counts what all use, and identifies none
    "observe/scripts/listeners.sh": ["candidates_named"],  # it only decides whose sockets are listed first
    "observe/scripts/any_etcd.sh": ["etcd_candidates"],  # it trusts none of them
    "observe/scripts/survey.sh": ["etcd_candidates"],  # it only takes those that root has started
}


def test_no_other_script_searches_for_a_process() -> None:
    paths = {
        str(path.relative_to(PACKAGE)): path for ending in ("sh", "py", "awk") for path in PACKAGE.rglob(f"*.{ending}")
    }
    texts = {name: path.read_text() for name, path in paths.items() if not name.startswith("lab/")}
    hints = ("proc", "ps ", "pgrep", "kill", "pidof", "candidates")
    searches = {name: SEARCH.findall(text) for name, text in texts.items() if any(hint in text for hint in hints)}
    assert searches.pop("deployment/runtimes/identity.sh")
    assert {name: words for name, words in searches.items() if words} == ALLOWED


@pytest.mark.parametrize(
    "line",
    [
        "grep -lx etcd /proc/[0-9]*/comm",
        "ls -l /proc/*/exe",
        "for process in /proc/[0-9]*; do",
        'grep -lF "/$unit" /proc/[0-9]*/cgroup',
        "pid=$(pgrep -o -x etcd)",
        "pid=$(ps -C etcd -o pid=)",
        "find /proc -name comm",
        "candidates_named kubelet | head -n 1",
    ],
)
def test_the_guard_knows_a_search(line: str) -> None:
    assert SEARCH.search(line)
