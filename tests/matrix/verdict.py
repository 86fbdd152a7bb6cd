"""These helpers judge a run: what it changed on the hosts, and whether it harmed clients or members."""

from __future__ import annotations

import re
from collections import Counter
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab
    from tests.lab.verdict import Verdict
    from tests.lab.workspace import Run

LONGEST_GAP = 30.0  # seconds without a write: two members were down at once, even on a machine that is busy
STATE = r"""
find /etc/kubernetes /etc/etcd* /etc/ssl/etcd /etc/systemd/*etcd* /etc/systemd/system/etcd* /usr/local/bin/etcd* \
    /var/lib/etcd* /var/backups/etcd* -path '*/member/*' -prune -o \
    -printf '%p | %M %U:%G %i %C@ %l\n' 2>/dev/null
find /var/lib/etcd* -printf 'data of user %U\n' | sort -u
for pid in $(pgrep -x etcd); do echo "process $pid | $(cut -d' ' -f22 /proc/$pid/stat)"; done
if pgrep -x dockerd >/dev/null; then docker ps --quiet; else crictl ps --quiet; fi | sed 's/^/container /'
"""
"""Prints what no run that refuses may change, by name: files, owners of data, processes, containers."""
TOLD_BY_FINDINGS = (1, 4)
"""Exit codes of runs that had nothing against their work; the findings are why they are not 0."""


def state(lab: Lab) -> dict[str, str]:
    """Return by host what no run that refuses may change."""
    return {node.name: lab.run(node.name, STATE).stdout for node in lab.nodes}


def changes(before: dict[str, str], after: dict[str, str]) -> list[str]:
    """Return the names of what differs between two states, by host."""
    found = []
    for node, text in before.items():
        differing = {*text.splitlines()} ^ {*after[node].splitlines()}
        names = sorted({line.partition(" | ")[0] for line in differing})
        found += [f"{node}: {', '.join(names)}"] if names else []
    return found


def faults(run: Run, changed: list[str]) -> Iterator[str]:
    """Yield what is wrong with a run: one that fails says why, once, and has changed nothing."""
    told = run.out + run.err
    if "Traceback" in told or "internal error" in told:
        yield "a fault of the program itself"
    if run.code == 0:
        return
    if changed:
        yield "\n  ".join([f"exit code {run.code}, and yet changed:", *changed])
    reasons = re.findall(r"^\s*(?:✗|error:|\S+ (?:REFUSED|FAILED):) (.+)$", told, re.MULTILINE)
    if not reasons and run.code not in TOLD_BY_FINDINGS:
        yield "no line says why"
    # The console omits the cluster's name at the start of a reason.
    whole = {
        line.removeprefix(f"{cluster['name']}: "): line
        for cluster in run.report.get("clusters", ())
        for line in (*cluster["refusals"], cluster["error"])
    }
    subjects = Counter(whole.get(reason, reason).partition(": ")[0] for reason in reasons)
    yield from (f"{count} lines about {subject}" for subject, count in subjects.items() if count > 1)


def harm(verdict: Verdict) -> Iterator[str]:
    """Yield what clients and members have suffered."""
    judged = verdict.judgement
    if judged.lost or judged.altered or judged.differing:
        yield f"writes: {len(judged.lost)} lost, {len(judged.altered)} altered, members differ in {judged.differing}"
    yield from (f"{endpoint}: down at the end: {why}" for endpoint, why in verdict.unread.items())
    if verdict.longest_gap.seconds > LONGEST_GAP:
        yield f"no write for {verdict.longest_gap.seconds:.0f} s"
