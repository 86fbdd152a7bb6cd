"""Checks that etcd runs from the expected image, rarely restarts and answers its probes, and explains crashes."""

import re
from collections import defaultdict
from datetime import UTC, datetime
from http import HTTPStatus

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import ENDPOINT, HOST, Check, Checks, ClusterState, Finding, MemberState, is_startable
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.etcd.http_ports import HTTP_URLS, NoHttp
from nornir_etcd.etcd.log import START_ERROR, exit_reason
from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.etcd.versions import live_path, ready_path, version_or_none
from nornir_etcd.model.commands import run_instruction
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.fault import Fault
from nornir_etcd.plan.deployment.images import image_difference, image_digests, image_remedy, short_digest
from nornir_etcd.plan.deployment.releases import remedy_for
from nornir_etcd.plan.deployment.stopped import DEPLOY, masked_unit_fault, missing_definition_remedy
from nornir_etcd.plan.members.data_directory import unusable_data_refusal
from nornir_etcd.plan.pod_start import kubelet_error, stopped_runtime, unstarted_pod
from nornir_etcd.plan.remedies import start_remedy
from nornir_etcd.report.figures import DAY, moment, plural
from nornir_etcd.unknown import Unknown

HEALTH_CHECK = "https://etcd.io/docs/v3.5/op-guide/monitoring/: Health Check"
DISK_REMEDIES = {
    "no space left on device": "free up space on the disk",
    "read-only file system": "see in the kernel's log (`dmesg`) why the disk is read-only, and mount it again",
    "input/output error": "see in the kernel's log (`dmesg`) why the disk fails, and replace it",
}
"""The remedy for each disk error (errno(3)) in etcd's log. Once the error is fixed, etcd starts by itself."""
MAY_BE_DENIED = rf"(?i)^{START_ERROR}|permission denied|operation not permitted"
"""The pattern of the errors that SELinux can cause. It also denies accesses that etcd does without."""

check = Checks()


def _require_container(check: Check, member: MemberState) -> Container | None:
    """Return the newest etcd container on a host, or None if there is none."""
    check.require(member.host.error or member.host.containers, remedy=_runtime_remedy(member))
    return member.host.container


def _runtime_remedy(member: MemberState) -> str:
    if fault := stopped_runtime(member):
        return str(fault)
    return f"check that {member.deploy_mode.runtime.client} works on the host"


@check.member("container.down", HOST, "critical", needs=Fact.LOGS)
def _check_running(check: Check, member: MemberState) -> Finding:
    """Does etcd's container or service run?

    Severity: critical; warning if etcd runs, but is started in another way than `etcd_deploy_mode` expects.

    Cause: The manifest or unit is missing, or etcd exits at its start: because of a wrong flag or certificate, a full
    disk or damaged data. The message quotes the reason from etcd's log, if it has one. If the kubelet does not start
    the Pod, it quotes the error of the kubelet or the runtime. If SELinux has denied something, it quotes the denial.

    Remedy: Run the command in the finding. Mostly it is `nornir-etcd deploy`, which corrects the files and waits for
    the member. A member with damaged data is replaced with `nornir-etcd members apply`.
    """
    if member.is_surely_down and (fault := stopped_runtime(member)):
        return check.critical(f"etcd does not run, because {fault.reason}", fault.remedy)
    return _evaluate_container(check, member, _require_container(check, member))


def _evaluate_container(check: Check, member: MemberState, container: Container | None) -> Finding:
    runtime = member.deploy_mode.runtime
    if member.is_moving and member.host.listens_on(CLIENT_PORT):
        remedy = f"{DEPLOY} to move it to that form of deployment, or correct etcd_deploy_mode"
        problem = f"etcd is started by {member.starting_file}, not by {member.paths.definition}"
        if member.has_definition:
            problem = f"the move to {check.state.cluster.member(member.name).target_mode.title} is unfinished"
        return check.warning(problem, remedy)
    runs = container is not None and container.running
    if not runs and (fault := _why_nothing_starts(member, check.state)):
        return check.critical(fault.reason, fault.remedy)
    start = start_remedy(check.state, member.name) if member.has_data else DEPLOY
    if container is None:
        log = member.deploy_mode.start_log
        message = ": ".join(filter(None, ("nothing has started etcd yet", kubelet_error(member))))
        return check.critical(message, f"{start}; if it does not start, read `{log}` there")
    check = check.showing(run_id=container.id[:13], state=container.condition, restarts=container.attempt)
    if container.running:
        return check.ok(f"the {member.deploy_mode.run_noun} runs, {plural(container.attempt, 'restart')}")
    reason, remedy = explain_crash(member, check.state)
    log = runtime.log_command((member.host.last_run or container).id)
    remedy = remedy or f"{start}; if it does not start, read `{log}` there"
    return check.critical(f"etcd does not run{reason and f': {reason}'}", remedy)


def _why_nothing_starts(member: MemberState, state: ClusterState) -> Fault | None:
    """Return why nothing will start a stopped member, or None if the kubelet or systemd should start it."""
    if not member.deploy_mode.can_start:
        return Fault("no etcd listens on its ports", "start it in the way in which it was started before")
    if masked := masked_unit_fault(member):
        return masked
    if member.has_definition:
        if explain_crash(member, state)[0]:
            return None
        denial = member.selinux_fault
        return denial.within("etcd does not run") if denial else unstarted_pod(member)
    return Fault(
        f"there is no {member.paths.definition}, so nothing starts etcd", missing_definition_remedy(member, state)
    )


def explain_crash(member: MemberState, state: ClusterState) -> tuple[str, str]:
    """Return why a member's etcd has exited, and the remedy; empty texts if its log does not show it."""
    lines = state.observation.crash_logs.get(member.name)
    if lines is None or isinstance(lines, Unknown):
        return "", ""
    if unusable := unusable_data_refusal(member, state):
        return unusable.problem, unusable.remedy
    if not (reason := exit_reason(lines)):
        return "", ""
    return _with_remedy(reason, member, state)


def _with_remedy(reason: str, member: MemberState, state: ClusterState) -> tuple[str, str]:
    if re.search(MAY_BE_DENIED, reason) and (denial := member.selinux_fault):
        return f"{reason}; {denial.problem}", denial.remedy
    for error, remedy in DISK_REMEDIES.items():
        if re.search(error, reason, re.IGNORECASE):
            return reason, f"{remedy}; the data directory is {member.paths.data}"
    if state.cluster.managed:
        return reason, f"{DEPLOY}: it corrects files that differ, and waits for the member"
    # The member's files belong to another tool.
    remedy = "correct that on the host"
    if _has_newer_certificates(member):
        command = member.deploy_mode.restart_command
        start = run_instruction(member, command) if command else "wait up to 5 min for the kubelet to start it"
        remedy = f"its certificate files have changed since, so {start}"
    return reason, f"{remedy}; then run `nornir-etcd verify`"


def _has_newer_certificates(member: MemberState) -> bool:
    """Whether a certificate or key was written in or after the second of the last start, so its log may be outdated."""
    paths = member.paths
    used = (
        paths.certificate,
        paths.key,
        paths.trusted_ca,
        paths.peer_certificate,
        paths.peer_key,
        paths.peer_trusted_ca,
    )
    written = max((member.host.files[path].mtime for path in used if member.host.has(path)), default=0)
    return member.host.last_run is not None and 0 < member.host.last_run.created_ns // 10**9 <= written


@check.member("container.second", HOST, "critical")
def _check_second_definition(check: Check, member: MemberState) -> Finding:
    """Does only one file on the host start etcd on this data?

    Cause: The host has both a static Pod manifest and a systemd unit for the same data, for example after a move from
    one to the other by hand.

    Remedy: Keep the one that `etcd_deploy_mode` names. Move the other manifest out of its folder, or disable and remove
    the other unit.
    """
    if member.host.error is not None:
        return check.unknown(member.host.error.reason)
    if not member.starts_twice:
        return check.ok("no second etcd starts on this data")
    remedy = member.paths.other.deploy_mode.disable_remedy
    fault = f"{member.paths.definition} and {member.paths.other_mode_definition} start etcd on the same data"
    return check.critical(f"{fault}: after a reboot, either one may start first", remedy)


@check.member("container.image", HOST, "warning", only=is_startable, settings=("etcd_image",), needs=Fact.IMAGES)
def _check_image(check: Check, member: MemberState) -> Finding:
    """Does etcd run the image that the inventory expects?

    Cause: The inventory has a new version or registry that is not rolled out yet, or the manifest was edited on the
    host.

    Remedy: If the inventory is right, run the command in the finding: `nornir-etcd deploy`, or `nornir-etcd upgrade`
    for another release. Otherwise correct the inventory.
    """
    host = member.host
    expected = member.settings.etcd_image
    images = check.require(host.error or host.images, remedy=_runtime_remedy(member))
    if host.container is None:
        return check.unknown("nothing has started etcd yet", expected=expected)
    running = host.container.image_id
    if not running:
        return check.unknown("etcd does not run, so its program cannot be compared", expected=expected)
    if images.get(expected) == running:
        return check.ok(f"the {member.deploy_mode.run_noun} runs the expected image", image=expected, digest=running)
    image = next((tag for tag, image_id in images.items() if image_id == running), running)
    fault = f"the {member.deploy_mode.run_noun} runs another image: expected {expected}, found {image}"
    return check.warning(fault, remedy_for(member, check.state), expected=expected, found=image)


@check.member(
    "container.restarts",
    HOST,
    "warning",
    only=is_startable,
    settings=("etcd_restarts_warning",),
    needs=Fact.BOOT | Fact.LOGS,
)
def _check_restarts(check: Check, member: MemberState) -> Finding:
    """Has etcd restarted only a few times?

    The kubelet's count lasts as long as the Pod exists, so the warning ends after a day without a restart.

    Severity: warning if it restarted more often than `etcd_restarts_warning`, and the last restart is less than a day
    ago.

    Cause: etcd crashes, runs out of memory, or fails its liveness probe, often because of a slow disk.

    Remedy: Read the log of the previous start with the command in the finding, and correct what it shows. If etcd
    was slow, run `nornir-etcd diagnose --since 24h`.
    """
    container = _require_container(check, member)
    if container is None:
        return check.unknown("nothing has started etcd yet")
    log = member.deploy_mode.crash_log(container.id)
    limit = member.settings.etcd_restarts_warning
    is_recent = member.host.clock - container.created_ns / 1e9 < DAY
    check = check.showing(restarts=container.attempt, accepted=limit)
    if not container.attempt:
        return check.ok("it has never restarted")
    restarted = f"it restarted {plural(container.attempt, 'time')}"
    if not container.created_ns or not member.host.clock:
        return check.unknown(f"{restarted}, and the time of the last restart is not known")
    message = f"{restarted}, the last time {_describe_start_time(container, member.host.clock)}"
    is_too_often = container.attempt > limit and is_recent
    return check.at_most(str(limit), message, f"read on the host why it ended: {log}", exceeded=is_too_often)


def _describe_start_time(container: Container, clock: float) -> str:
    """Return when the container was created, by the host's clock, and how long ago."""
    created = container.created_ns / 1e9
    time = moment(datetime.fromtimestamp(created, tz=UTC))
    minutes = int(max(0.0, clock - created)) // 60
    for unit, length in (("days", 1440), ("hours", 60)):
        if minutes >= 2 * length:
            return f"{time}, {minutes // length} {unit} ago"
    return f"{time}, {plural(minutes, 'minute')} ago"


@check.member("member.probes", ENDPOINT, "critical", settings=("etcd_timeout",), rule=HEALTH_CHECK, needs=Fact.METRICS)
def _check_probes(check: Check, member: MemberState) -> Finding:
    """Does the member answer all health probes of its release?

    Severity: critical if the release's liveness or readiness probe fails; warning if only another path fails. If the
    member serves HTTP on a separate port that cannot be reached, the finding is a warning, or advice without SSH.

    Cause: The member has no leader, is overloaded, or the cluster has an alarm.

    Remedy: See `member.unhealthy` and `cluster.alarm` first. The member's log shows why a probe has failed. If probes
    only time out, run `nornir-etcd diagnose`.
    """
    if isinstance(member.endpoint.probes, NoHttp):
        return _no_http_finding(check, member, member.endpoint.probes)
    answers = check.require(member.endpoint.probes).answers
    if not answers:
        return check.unknown("no probe was sent")
    check = check.showing(**answers)
    if member.has_switch("enable-v2"):
        # With --enable-v2, the client port serves only /health (NewClientHandler in
        # server/etcdserver/api/v2http/client.go of 3.5).
        answers = {path: status for path, status in answers.items() if status != HTTPStatus.NOT_FOUND}
    failed = {path: status for path, status in answers.items() if status != HTTPStatus.OK}
    if not failed:
        return check.ok(f"answers 200 to {', '.join(answers)}")
    message = ", ".join(
        f"{path} answers {status}" if status else f"{path} does not answer within {member.settings.etcd_timeout} s"
        for path, status in failed.items()
    )
    version = version_or_none(member.status.version) if member.status else None
    kubelet_paths = {live_path(version), ready_path(version)} if version else {"/health"}
    # If the release has better probes, no kubelet restarts the member because of /health, which also fails for alarms.
    report = check.critical if kubelet_paths & set(failed) else check.warning
    if not any(failed.values()):
        return report(message, "run `nornir-etcd diagnose` to see why the member is slow")
    return report(message, "see the findings member.unhealthy and cluster.alarm, and the reason in the member's log")


def _no_http_finding(check: Check, member: MemberState, cause: NoHttp) -> Finding:
    """Return the finding for a member whose HTTP port is unreachable. It stands for all checks that need that port."""
    message = f"probes and metrics are not checked: {cause.reason}"
    if member.host.error is not None:
        return check.advice(message, "to check them, verify the cluster with SSH, which shows the member's flags")
    if not member.flag(HTTP_URLS):
        return check.unknown(message)
    remedy = f"give --{HTTP_URLS} a TCP port that sshd forwards to, or one at its address that the controller reaches"
    return check.warning(message, remedy)


def _has_images(facts: ClusterFacts, _cluster: str) -> bool:
    """Only clusters with a member whose image or binary is listed."""
    return any(member.deploy_mode.can_start for member in facts.state.members)


@check.cluster("image.digest", HOST, "warning", only=_has_images, settings=("etcd_image",), needs=Fact.IMAGES)
def _check_digest(check: Check) -> Finding:
    """Is the expected tag the same image on every host, and do members with the same version run the same image?

    Two hosts have the same image if they have a digest in common. If the tag was moved to another image, they have
    none.

    Cause: The tag was moved to another image in the registry, the hosts pull from different registries, or services run
    different builds.

    Remedy: Pull the image again on the host that differs, or install the same build there. Neither disturbs a running
    member.
    """
    tagged = image_digests(check.state)
    running = _running_images(check.state)
    check = check.showing(**{name: short_digest(digests) for name, digests in tagged.items()})
    if differing := image_difference(tagged):
        return check.warning(f"the expected tag is not the same image on all hosts: {differing}", image_remedy(tagged))
    for version, images in running.items():
        if version and (differing := image_difference(images)):
            remedy = f"{image_remedy(images)}; the manifests may name different registries"
            return check.warning(f"members run {version} from different images: {differing}", remedy)
    listings = {member.name: (member.host_details.digests, member.host.containers) for member in check.state.members}
    if unread := [name for name, listing in listings.items() if any(isinstance(part, Unknown) for part in listing)]:
        return check.unknown(f"the images of {', '.join(unread)} could not be listed", "check that the runtime answers")
    together = {name: digests for images in running.values() for name, digests in images.items()}
    if "" in running and (differing := image_difference(together)):
        silent = ", ".join(running[""])
        return check.unknown(f"members run different images, and the version of {silent} is not known: {differing}")
    if not together and not tagged:
        return check.unknown("no host has the expected image, and no etcd runs")
    return check.ok("the image is the same on every host that holds it")


def _running_images(state: ClusterState) -> dict[str, dict[str, frozenset[str]]]:
    """Return the digests of the running images, by version (empty if unknown) and member."""
    images: dict[str, dict[str, frozenset[str]]] = defaultdict(dict)
    for member in state.members:
        container = member.host.container
        listed = member.host_details.digests
        if container is not None and container.running and container.image_id:
            tags = () if isinstance(listed, Unknown) else listed.values()
            digests = frozenset[str]().union(*(tag for tag in tags if container.image_id in tag))
            images[member.status.version if member.status else ""][member.name] = digests | {container.image_id}
    return images
