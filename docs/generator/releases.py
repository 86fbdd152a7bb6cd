"""The page of etcd's releases: what is known of them, and which ones are tested."""

from __future__ import annotations

import re
from typing import Final

from docs.generator.markdown import blocks, table
from docs.generator.source import sentence
from nornir_etcd.etcd import versions

TESTED: Final = """
# Releases of etcd and Kubernetes

## Tested releases

| | tested in CI | also in [`make faults`](../reliability.md#all-tests) | tried once | only read |
| --- | --- | --- | --- | --- |
| etcd | 3.4.23, 3.5.16, and the release in Debian's sid (3.5.30) | 3.5.33, 3.6.14 | 3.7.1 | all other releases from 3.4 to 3.7 |
| Kubernetes | 1.34.3 | | 1.36.2: `adopt`, `certs renew`, `members apply`, `restore` | all other releases |

- In CI, 3.4.23 only gets the tests of backups. `make faults` deploys and upgrades it too.
- 3.5.33 and 3.6.14 were built from their tags. They get the contract tests, upgrades and
  downgrades while a client writes, rehearsals, defragmentation, `restore` and `recover` on lab hosts. 3.6.14 also runs under a
  real control plane.
- "Only read": flags, limits and known faults are taken from the sources and release notes.
- 3.7.1 is [refused](#releases-with-known-faults). With that refusal switched off, it crashed in the upgrade rehearsal
  on data that came from 3.5, unless `etcd_snapshot_count` was 100.

[The lab](../project/lab.md) runs the tests on other releases too.
"""  # noqa: E501 - rows of tables
SUPPORTED: Final = """
## Supported releases

nornir-etcd does not look releases up on the internet, so there may be newer ones than it knows. A member whose patch
release is older than the one in the last column is stopped for its defragmentation.
"""


def _source(text: str) -> str:
    linked = re.sub(r"etcd#(\d+)", r"[etcd#\1](https://github.com/etcd-io/etcd/issues/\1)", text)
    return f"[etcd's guide]({text})" if text.startswith("https:") else linked


def _supported(line: tuple[int, int]) -> tuple[object, ...]:
    (newest,) = (version for version in versions.NEWEST if version.series == line)
    defragments = next((version for version in versions.DEFRAGMENT if version.series == line), "all")
    secure = versions.security_floor(newest) or "none: it no longer gets fixes"
    return f"{line[0]}.{line[1]}", newest, secure, "yes" if line in versions.DOWNGRADES else "no", defragments


def _bad(bad: versions.BadRelease) -> tuple[object, ...]:
    releases = bad.first if bad.first == bad.last else f"{bad.first} to {bad.last}"
    return releases, sentence(bad.why), "yes" if bad.is_refused else "no", bad.fixed_in, _source(bad.source)


def page() -> str:
    """Return the page."""
    header = ["minor", "newest known", "TLS handshake fixed in", "downgrade to the minor before"]
    floors = [(floor.minimum, sentence(floor.why), _source(floor.source)) for floor in versions.UPGRADE_FLOORS]
    return blocks(
        TESTED,
        SUPPORTED,
        table([*header, "defragmented while running from"], map(_supported, versions.SUPPORTED)),
        "## Releases with known faults",
        "A refused release is installed neither by an upgrade nor in a new cluster.",
        table(["releases", "fault", "refused", "fixed in", "source"], map(_bad, versions.KNOWN_BAD)),
        "## Before the next minor release",
        "[`upgrade`](../how-to/upgrade.md) changes one release series at a time. The members must first run at least:",
        table(["release", "why an older one is not enough", "source"], floors),
    )
