"""etcd's releases as data: which flags and probes a release knows.

Flags and probes depend on the patch release, because etcd adds new ones to old minor versions. Sources are etcd's
CHANGELOG-3.x.md and the linked pull requests.
"""

import re
from typing import Final, Literal, NamedTuple

_TAG = r"(?a)v?(0|[1-9][0-9]{0,4})\.(0|[1-9][0-9]{0,4})\.(0|[1-9][0-9]{0,4})([-+][0-9A-Za-z._+-]*)?"


class Version(NamedTuple):
    """An etcd release."""

    major: int
    minor: int
    patch: int

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}.{self.patch}"

    @property
    def series(self) -> tuple[int, int]:
        """The release series, such as (3, 5) for 3.5.16."""
        return self.major, self.minor


SUPPORTED: Final = ((3, 4), (3, 5), (3, 6), (3, 7))
"""The release series whose flags and probes this program knows."""

SECURITY_FLOOR: Final = (Version(3, 5, 33), Version(3, 6, 14), Version(3, 7, 1))
"""The first release of each series in which a client cannot cause a denial of service in the TLS handshake.

The source is CHANGELOG-3.x.md. Older series no longer get fixes.
"""


NEWEST: Final = (Version(3, 4, 45), Version(3, 5, 37), Version(3, 6, 18), Version(3, 7, 5))
"""The newest release of each series, as of 15 December 2026. 3.4 no longer gets releases.

All advice names these releases. tests/unit/test_advised_releases.py holds the manual and the examples to them.
"""


class BadRelease(NamedTuple):
    """A range of etcd releases with a known bug."""

    first: Version
    last: Version
    fault: Literal["loses data", "may not start", "advised against"]
    why: str
    source: str

    @property
    def fixed_in(self) -> Version:
        """The first release with the fix."""
        return Version(self.last.major, self.last.minor, self.last.patch + 1)

    @property
    def is_refused(self) -> bool:
        """Whether to refuse this release for upgrades and new clusters."""
        return self.fault != "advised against"


KNOWN_BAD: Final = (
    BadRelease(Version(3, 4, 21), Version(3, 4, 21), "advised against", "etcd advises against it", "CHANGELOG-3.4.md"),
    BadRelease(
        Version(3, 5, 0),
        Version(3, 5, 2),
        "loses data",
        "members may silently come to hold different data when one is killed under load",
        "etcd#13766",
    ),
    BadRelease(Version(3, 5, 5), Version(3, 5, 5), "advised against", "etcd advises against it", "CHANGELOG-3.5.md"),
    BadRelease(
        Version(3, 6, 0),
        Version(3, 6, 3),
        "may not start",
        "a member may fail to start after a learner was promoted",
        "etcd#20340, etcd#20387",
    ),
    BadRelease(
        Version(3, 7, 0),
        Version(3, 7, 3),
        "may not start",
        "a member may panic at start on old WAL entries",
        "etcd#22633",
    ),
)
"""Releases not to run in production."""


class UpgradeFloor(NamedTuple):
    """The oldest release of a series that may run in one cluster with the next series, and the reason."""

    minimum: Version
    why: str
    source: str


_UPGRADE_3_6: Final = "https://etcd.io/docs/v3.6/upgrades/upgrade_3_6/"

UPGRADE_FLOORS: Final = (
    UpgradeFloor(Version(3, 5, 24), "adding or promoting members may then fail for too many learners", "etcd#19557"),
    UpgradeFloor(Version(3, 5, 26), "members that were removed may then come back", "etcd#20967"),
    UpgradeFloor(Version(3, 5, 32), "etcd's upgrade guide requires it on every member first", _UPGRADE_3_6),
    UpgradeFloor(
        Version(3, 6, 11),
        "earlier releases may not work with the next minor version",
        "https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/",
    ),
)
"""The releases that all members must have reached before a rolling upgrade to the next series."""

DOWNGRADES: Final = ((3, 6), (3, 7))
"""The release series that can be downgraded to the previous series (https://etcd.io/docs/v3.6/downgrades/).

A downgrade begins with `downgrade validate` and `downgrade enable`. Every member then converts its storage within
seconds.
"""

AUTH_FORMAT: Final = (3, 5)
"""The release series that changed the format of the WAL entries for authentication.

With authentication on, it must not run in one cluster with the previous series (etcd#11943,
https://etcd.io/docs/v3.5/upgrades/upgrade_3_5/).
"""

WITHOUT_V2: Final = (3, 6)
"""The first release series that does not start with custom data in the v2 API's store (upgrade_3_6.md)."""

V2_CHECK: Final = Version(3, 5, 32)
"""The first release whose `etcdutl check v2store` also reads the WAL (etcd#21889). Later releases of 3.5 have it; 3.6
and 3.7 do not."""

TLS_MIN_VERSION: Final = (Version(3, 4, 25), Version(3, 5, 8))
"""The first releases with --tls-min-version and TLS 1.3 (etcd#15486, etcd#15483). Older ones require TLS 1.2."""

ETCDUTL: Final = (Version(3, 5, 0),)
"""The first release with etcdutl, which restores snapshots.

3.4 restores with etcdctl, which lost that command in 3.6 (CHANGELOG-3.6.md).
"""

BUMP_REVISION: Final = (Version(3, 4, 27), Version(3, 5, 10))
"""The first releases whose `snapshot restore` has --bump-revision and --mark-compacted (etcd#16193, etcd#16165)."""

DEFRAGMENT: Final = (Version(3, 4, 38), Version(3, 5, 23), Version(3, 6, 5))
"""The first releases that keep their data if they receive a snapshot during a defragmentation (CHANGELOG-3.x.md).

Members with older releases are defragmented offline. That also avoids their other bugs in online defragmentation: a
crash midway (etcd#14733), a panic after an error (etcd#18842), and options that the new file loses (etcd#13701).
"""

AUTH_BYPASS_FIXED: Final = (Version(3, 4, 42), Version(3, 5, 28), Version(3, 6, 9))
"""The first releases whose authentication also guards the member list, alarms and leases (CVE-2026-33413)."""

PROGRESS_NOTIFY: Final = (Version(3, 4, 11), Version(3, 5, 0))  # etcd#12216
COMPACT_HASH_CHECK: Final = (Version(3, 5, 5),)  # etcd#14039; never in 3.4
FEATURE_GATES: Final = (Version(3, 6, 0),)  # experimental flags became gates; 3.7 knows no such flags (etcd#19959)

_LIVEZ_READYZ: Final = (Version(3, 4, 29), Version(3, 5, 11))  # etcd#17039 in 3.5
_SERIALIZABLE_HEALTH: Final = (Version(3, 5, 3),)  # etcd#13399, etcd#13706; 3.4.23 ignores the parameter


def parse_version(tag: str) -> Version:
    """Return the release in an image tag or in etcd's own output.

    Args:
        tag: such as "3.5.16", "v3.5.16" or "3.5.16-0"; text after the patch number marks a build of the same release.

    Raises:
        ValueError: the tag does not contain a release.
    """
    match = re.fullmatch(_TAG, tag)
    if not match:
        raise ValueError(f"expected a version such as 3.5.16-0, found {tag!r}")
    return Version(int(match[1]), int(match[2]), int(match[3]))


def has_feature(version: Version, since: tuple[Version, ...]) -> bool:
    """Return whether a release has a feature.

    Args:
        version: the release.
        since: the first release of each minor version that has the feature; later minor versions have it too.
    """
    for first in since:
        if first.series == version.series:
            return version >= first
    return version > max(since)


def security_floor(version: Version) -> Version | None:
    """Return the release of the same series that fixes the TLS handshake; None if there is none."""
    return next((floor for floor in SECURITY_FLOOR if floor.series == version.series), None)


def is_end_of_life(version: Version) -> bool:
    """Return whether a release belongs to a series that no longer gets fixes."""
    return version.series < SECURITY_FLOOR[0].series


def advised_release(version: Version) -> Version:
    """Return the release that messages advise instead of `version`: the newest one of its series.

    For a series that is older than all supported ones, it is the newest release of the oldest supported series.
    """
    return next((newest for newest in NEWEST if newest.series >= version.series), version)


def oldest_advised_release() -> Version:
    """Return the advised release of the oldest series that still gets fixes."""
    return advised_release(SECURITY_FLOOR[0])


def find_bad_release(version: Version) -> BadRelease | None:
    """Return why a release is known to be bad, or None."""
    return next((bad for bad in KNOWN_BAD if bad.first <= version <= bad.last), None)


def missed_floors(version: Version) -> tuple[UpgradeFloor, ...]:
    """Return the minimum releases for an upgrade to the next series that `version` is still below, lowest first."""
    return tuple(
        floor for floor in UPGRADE_FLOORS if floor.minimum.series == version.series and version < floor.minimum
    )


def version_or_none(tag: str) -> Version | None:
    """Return the release in an image tag or in etcd's output; None if the text names none, such as `latest`."""
    try:
        return parse_version(tag)
    except ValueError:
        return None


def ready_path(version: Version) -> str:
    """Return the HTTP path for a readiness probe. It succeeds only with a leader and a linearizable read."""
    return "/readyz" if has_feature(version, _LIVEZ_READYZ) else "/health"


def live_path(version: Version) -> str:
    """Return the HTTP path for liveness and startup probes, which must not depend on the member's peers.

    A container is restarted after either probe has failed. Plain /health would restart every member of a cluster that
    has lost its quorum (etcd#13340), and /readyz also every learner and all members under the alarm CORRUPT. For
    releases without a better path, this is /metrics: it needs no quorum, and a process that hangs does not answer.
    """
    if has_feature(version, _LIVEZ_READYZ):
        return "/livez"
    return "/health?serializable=true" if has_feature(version, _SERIALIZABLE_HEALTH) else "/metrics"
