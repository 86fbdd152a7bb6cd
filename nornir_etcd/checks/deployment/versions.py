"""Checks that every member runs the expected version, and that this version is safe to run."""

from nornir_etcd.checks.kinds import ENDPOINT, HOST, Check, Checks, Finding, MemberState, declared, has_host_binaries
from nornir_etcd.deployment.files.service import release_of
from nornir_etcd.etcd import versions
from nornir_etcd.etcd.versions import Version, parse_version, version_or_none
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.fault import Fault
from nornir_etcd.plan.deployment.releases import has_older_binary, release_before_replacement, remedy_for, tag_of
from nornir_etcd.unknown import Unknown

SECURITY = "etcd's CHANGELOG-3.x.md: denial of service in the TLS handshake"
DOWNGRADE = "an older minor version does not start again: mustDetectDowngrade in etcd's api/membership/downgrade.go"
ONE_MINOR = "https://etcd.io/docs/v3.5/upgrades/upgrade_3_5/: one minor at a time"

check = Checks()


@check.member("member.version", ENDPOINT, "warning", only=declared, settings=("etcd_version",), needs=Fact.IMAGES)
def _check_expected_version(check: Check, member: MemberState) -> Finding:
    """Does the member run the version that the inventory expects?

    Cause: `etcd_version` was changed and not rolled out, an upgrade was interrupted, or another tool has upgraded etcd.

    Remedy: If the inventory is right, run the command in the finding, usually `nornir-etcd upgrade`. Otherwise set
    `etcd_version` to the release that runs.
    """
    expected = member.settings.etcd_version
    # An adopted cluster without etcd_version is expected to run what its hosts have.
    accepts_any = not member.is_prescribed("etcd_version") and member.host.error is not None
    if not accepts_any:
        check = check.showing(expected=expected)
    running = check.status(member).version
    if not running:
        return check.plural("report").unknown("reports no version")
    check = check.showing(found=running).plural("run")
    if accepts_any or version_or_none(running) == parse_version(expected):
        return check.ok(f"runs {running}")
    fault = f"runs another version: expected {expected}, found {running}"
    return check.warning(fault, remedy_for(member, check.state))


def _require_version(check: Check, member: MemberState) -> tuple[Check, Version]:
    """Return the check, prepared for a message that begins with "runs", and the member's version.

    The check gets the version as evidence. If the version is unknown, the check ends here.
    """
    text = check.status(member).version
    unread = Unknown(f"reports no version that could be read: {text[:40]!r}")
    return check.showing(found=text).plural("run"), check.plural("report").require(version_or_none(text) or unread)


@check.member("version.floor", ENDPOINT, "advice", rule=SECURITY)
def _check_security_fixes(check: Check, member: MemberState) -> Finding:
    """Does the member's release have the security fix of the TLS handshake, and does its minor version still get fixes?

    Cause: The release is older than that fix, or its minor version no longer gets fixes.

    Remedy: Run `nornir-etcd upgrade --to VERSION` with the release in the finding, or a later one. Upgrade one minor
    version at a time.
    """
    check, version = _require_version(check, member)
    floor = versions.security_floor(version)
    if floor is not None and not versions.is_end_of_life(version):
        check = check.showing(floor=floor)
    if fault := missing_fixes(version):
        return check.advice(fault.problem, fault.remedy)
    if floor is None:
        return check.ok(f"runs {version}, for which no security fix is known")
    return check.ok(f"runs {version}, which has the security fix of {floor}")


def missing_fixes(version: versions.Version) -> Fault | None:
    """Return why a release is below the security floor, and to which one to upgrade; None if it is not."""
    if versions.is_end_of_life(version):
        series = f"{version.major}.{version.minor}"
        upgrade = f"upgrade to {versions.oldest_advised_release()} or later, one minor version at a time"
        # For advice, reports show only the remedy, so the remedy has the reason.
        remedy = f"{upgrade}: security holes in {series} are no longer closed"
        return Fault(f"runs {version}: {series} has ended and gets no fixes", remedy)
    floor = versions.security_floor(version)
    if floor is None or version >= floor:
        return None
    problem = f"runs {version}, in which a client can cause a denial of service during the TLS handshake"
    target = versions.advised_release(version)
    return Fault(f"{problem}; {floor} fixes this", f"upgrade to {target} or later, which closes a security hole")


@check.member("version.bad", ENDPOINT, "critical", rule="; ".join(bad.source for bad in versions.KNOWN_BAD))
def _check_known_bugs(check: Check, member: MemberState) -> Finding:
    """Does the member run a release without known serious bugs?

    Severity: critical if the release can lose data or fail to start; warning if etcd only advises against it.

    Cause: The member runs a release with a known bug. The message names the bug.

    Remedy: Run `nornir-etcd upgrade --to VERSION` with the release in the finding, or a later one.
    """
    check, version = _require_version(check, member)
    bad = versions.find_bad_release(version)
    if bad is None:
        return check.ok(f"runs {version}, which has no known serious bug")
    report = check.critical if bad.is_refused else check.warning
    fault = f"runs {version}, a bad release: {bad.why} ({bad.source})"
    return report(fault, f"upgrade to {versions.advised_release(version)} or later", source=bad.source)


@check.member("version.program", HOST, "critical", rule=DOWNGRADE, only=has_host_binaries, needs=Fact.IMAGES)
def _check_binary(check: Check, member: MemberState) -> Finding:
    """Does the service start again with the release that it runs?

    Severity: critical if the binary on disk may not start with the member's data; otherwise warning.

    Cause: A package manager or another tool has replaced the etcd binary, and the service was not restarted since.

    Remedy: If the finding is critical, do not restart the service. Set `etcd_version` to the release that you want, and
    run the command in the finding. Keep the other tool from replacing the binary again.
    """
    check.require(member.host.error or member.host.containers)
    running = member.other_release
    on_disk = release_of(member.definition or "")
    container = member.host.container
    previous = release_before_replacement(member)
    if previous and not (container and container.running):
        change = f"does not run, and its disk has {on_disk}, which may not start with the data of {previous}"
        remedy = f"set etcd_version to {previous} in the inventory, and run `nornir-etcd deploy`"
        return check.plural("do").critical(change, remedy)
    if not running:
        return check.ok("no other tool has put another release on its disk")
    check = check.showing(runs=running, disk=on_disk).plural("run")
    change = f"runs {running}, and another tool has put {on_disk} on its disk"
    remedy = remedy_for(member, check.state)
    if has_older_binary(member):
        return check.critical(f"{change}: it may not start again", f"do not restart it; {remedy}")
    return check.warning(f"{change}: it will run that release from its next start", remedy)


@check.cluster("version.skew", ENDPOINT, "critical", rule=ONE_MINOR, needs=Fact.IMAGES)
def _check_skew(check: Check) -> Finding:
    """Do all members run the same version?

    Severity: warning if the versions differ; critical if they are more than one minor version apart.

    Cause: An upgrade is running or was interrupted, or a member was upgraded alone.

    Remedy: Finish the upgrade with `nornir-etcd upgrade --to VERSION`. If the finding is critical, first bring the
    members within one minor version of each other.
    """
    texts = {name: status.version for name, status in check.facts.statuses.items()}
    running: dict[str, Version] = {name: version for name, text in texts.items() if (version := version_or_none(text))}
    check = check.showing(**texts)
    if not running:
        return check.unknown("no member reports its version")
    lowest = min(running.values())
    highest = max(running.values())
    if highest.series > (lowest.major, lowest.minor + 1):
        remedy = "before any other upgrade, bring the members within one minor version of each other"
        return check.critical(f"members are more than one minor version apart: {lowest} and {highest}", remedy)
    if lowest != highest:
        finish = f"run `nornir-etcd upgrade --to {tag_of(check.state, highest)}`"
        fault = f"members run different versions, {lowest} to {highest}: an upgrade is running, or was interrupted"
        return check.warning(fault, finish if check.state.cluster.declared else "finish the upgrade")
    if unread := [member.name for member in check.state.members if member.name not in running]:
        return check.unknown(f"the version of {', '.join(unread)} is not known")
    return check.ok(f"every member runs {lowest}")
