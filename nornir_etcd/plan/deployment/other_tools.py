"""Warns when the tool that built a cluster, such as kubeadm or kubespray, would revert a change."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from nornir_etcd.deployment.files.arguments import variable_name
from nornir_etcd.deployment.files.service import release_of
from nornir_etcd.etcd.flags import knows_flag
from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.model.definition import command_flags, definition_diff, image_of
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.in_place import package_upgrade_warnings
from nornir_etcd.model.kubeadm_config import NAME, with_image_tag
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_urls import FLAG as METRICS
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.paths import REMOVED_INFIX
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.planner import NOT_BUILT_BY_KUBEADM, KubeadmConfig, config_host, option_refusal
from nornir_etcd.plan.deployment.metrics import is_for_all_hosts, kubeadm_note
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.yaml_writer import single_quoted

KUBESPRAY_ENV_FILE = "/etc/etcd.env"
"""The file with the environment of kubespray's service (roles/etcd/templates/etcd.env.j2)."""
RENAMED_FLAGS = ("feature-gates", "watch-progress-notify-interval")
"""The flags that kubespray's environment file always sets under their etcd 3.5 names.

etcd 3.6 does not start if it gets both the old and the new name.
"""


def tool_notes(members: Sequence[MemberState], desired: DesiredState) -> tuple[str, ...]:
    """Return notes on how to keep the tool that built the cluster from reverting a change.

    Args:
        members: the members whose manifest or service changes.
        desired: the expected state.
    """
    if not members or isinstance(members[0].written_flags, Unknown):
        return ()
    first = members[0]
    text = desired.definitions[members[0].name]
    old = command_flags(first.active_definition or "")
    new = command_flags(text)
    flags = {name: new.get(name, "") for name in {**old, **new} if new.get(name) != old.get(name)}
    if first.settings.etcd_preset == "kubeadm":
        return tuple(_kubeadm_notes(first, flags, text, desired.get(KubeadmConfig)))
    is_kubesprays = KUBESPRAY_ENV_FILE in first.deploy_mode.parts(first.definition or "", first.paths.definition)
    lines = _kubespray_notes(first, flags, text) if is_kubesprays else ()
    return (
        *lines,
        *_shared_binary_notes(members, desired),
        *package_upgrade_warnings(_packages_of_changed_files(members, desired)),
    )


def _packages_of_changed_files(members: Iterable[MemberState], desired: DesiredState) -> dict[str, dict[str, str]]:
    """Return the package of each file that changes, by host and path."""
    packages = {}
    for member in members:
        texts = member.definition or "", desired.definitions[member.name]
        old, new = (member.deploy_mode.parts(text, member.paths.definition) for text in texts)
        owned = {} if isinstance(member.host.packages, Unknown) else member.host.packages
        packages[member.name] = {path: name for path, name in owned.items() if old.get(path) != new.get(path)}
    return packages


def shared_binary_refusals(members: Iterable[MemberState], desired: DesiredState) -> Iterator[Refusal]:
    """Yield refusals if another etcd service shares a member's binary, and could not start with the new release."""
    for member, expected in _members_with_new_binary(members, desired):
        for service, version in member.host.beside.items():
            present = version_or_none(version)
            if present and not 0 <= parse_version(expected).minor - present.minor <= 1:
                why = f"{service} starts the same program and runs etcd {present}, which cannot change to {expected}"
                remedy = "upgrade by one minor release at a time, and restart this service after each"
                yield Refusal("upgrade.shared_program", member.name, why, remedy=remedy)


def _shared_binary_notes(members: Iterable[MemberState], desired: DesiredState) -> Iterator[str]:
    """Yield the advice to restart other services that share an etcd binary which the plan replaces."""
    hosts: dict[str, list[str]] = defaultdict(list)
    for member, _ in _members_with_new_binary(members, desired):
        for service in member.host.beside:
            hosts[service].append(member.name)
    for service, names in hosts.items():
        restart = f"after the upgrade, run `systemctl restart {service}` on one host after another"
        yield f"{', '.join(names)}: {service} starts the same program, so it changes its release too: {restart}"


def _members_with_new_binary(
    members: Iterable[MemberState], desired: DesiredState
) -> Iterator[tuple[MemberState, str]]:
    """Yield the members whose etcd binary is replaced, each with its new release."""
    for member in members:
        expected = release_of(desired.definitions[member.name])
        if expected and expected != release_of(member.definition or ""):
            yield member, expected


def unneeded_pki_files(member: MemberState) -> tuple[str, ...]:
    """Return the certificates and keys that a host does not need once it has left the cluster of another tool.

    A control plane host of kubeadm needs the CA's key to renew its client certificate. An API server, kubespray's
    clients on the host and another etcd there keep theirs.
    """
    host = member.host
    paths = member.paths
    apiserver = host.apiserver.manifest if isinstance(host.apiserver, ApiServerState) else host.apiserver
    if host.beside or isinstance(apiserver, Unknown):
        return ()
    if host.apiserver is not None and (apiserver is None or member.settings.etcd_preset == "kubeadm"):
        return ()
    pairs = {path: key for path, key in paths.pairs.items() if f"/node-{member.name}." not in path}
    used = apiserver.files.values() if apiserver else ()
    return tuple(path for path in (*paths.ca_keys.values(), *pairs, *pairs.values()) if path not in used)


def notes_on_keys(members: Iterable[MemberState]) -> Iterator[str]:
    """Yield a warning for each leaving host that keeps the private key of etcd's CA."""
    for member in members:
        if any(map(member.host.has, member.paths.ca_keys.values())):
            folder = f"{member.paths.etcd}{REMOVED_INFIX}*" if unneeded_pki_files(member) else member.paths.etcd
            why = "anyone with root access there can still issue certificates for the cluster"
            yield f"{member.name}: the key of etcd's CA stays in {folder}: {why}"


def notes_on_unread_keys(host: str, state: ClusterState) -> Iterator[str]:
    """Yield a warning that an unreachable leaving host may have the CA's key, if the other members have it."""
    if keys := [key for member in state.members for key in member.paths.ca_keys.values() if member.host.has(key)]:
        why = "anyone who can read its disk could then issue certificates for the cluster"
        yield f"{host}: the key of etcd's CA may still be in {keys[0]}, as on the other hosts: {why}"


def _kubeadm_notes(member: MemberState, flags: Mapping[str, str], text: str, config: KubeadmConfig) -> Iterator[str]:
    """Yield notes on the changes that kubeadm would revert.

    `kubeadm upgrade` renders the manifests again from its ConfigMap (cmd/kubeadm/app/phases/upgrade/staticpods.go).
    """
    if METRICS in flags and member.settings.etcd_metrics_address:
        flags = {name: value for name, value in flags.items() if name != METRICS}
        if not config.gets_metrics and not (config.has_metrics and is_for_all_hosts(member)):
            yield kubeadm_note(member)
    if flags:
        names = ", ".join(f"--{name}" for name in flags)
        remedy = "put them into the ConfigMap kubeadm-config (etcd.local.extraArgs), or pass it --etcd-upgrade=false"
        yield f"the next `kubeadm upgrade` reverts the changed flags ({names}): {remedy}"
    if not config.gets_version and not config.image_tag and image_of(text) != image_of(member.definition or ""):
        version = member.settings.etcd_version
        command = f"nornir-etcd upgrade --to {version} --update-kubeadm-config"
        why = f"`kubeadm join` starts new members with kubeadm's own release of etcd, not with {version}"
        yield f"{why}: to write this one into the ConfigMap kubeadm-config, run `{command}`"


def _kubespray_notes(member: MemberState, flags: Mapping[str, str], text: str) -> Iterator[str]:
    """Yield the variables to set in kubespray's inventory so that the changes last.

    kubespray's playbooks rewrite the environment file and the unit, and install the binary of `etcd_version`.
    """
    variables = []
    if (expected := release_of(text)) != release_of(member.definition or ""):
        checksum = "and its etcd_binary_checksum, if kubespray does not know this release"
        variables.append(f"etcd_version: {expected} ({checksum})")
    changed = {variable_name(name): value for name, value in flags.items() if value and name not in RENAMED_FLAGS}
    if extra := [f"{name}: {single_quoted(value)}" for name, value in changed.items()]:
        variables.append(f"etcd_extra_vars: {{{', '.join(extra)}}}")
    if variables:
        why = f"kubespray's playbooks write {KUBESPRAY_ENV_FILE} and the unit again"
        yield f"{why}: set this in its inventory too: {', '.join(variables)}"


def with_kubeadm_config(planned: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Return the plan with a last step that writes the version into kubeadm's configuration.

    A tag that the configuration already has is kept up to date. A new one pins etcd, so the operator must ask for it.
    """
    config = desired.get(KubeadmConfig)
    member = state.members[0]
    tag = member.settings.etcd_version
    if config.text is None or not (config.gets_version or _tag_follows(planned, desired, state)):
        return planned
    diff = _tag_diff(config.text, member)
    if isinstance(diff, Fault) and config.gets_version:
        return Plan(refusals=(option_refusal(state, diff),))
    if isinstance(diff, Fault):
        note = f"{state.name}: etcd.local.imageTag in the ConfigMap {NAME} is not set to {tag}: {diff.reason}"
        return planned._replace(notes=(*planned.notes, note))
    if not diff:
        return planned
    note = f"{state.name}: kubeadm then uses etcd {tag}, also in every later upgrade, until {NAME} is changed"
    if not knows_flag(parse_version(tag), "feature-gates"):
        note += "; kubeadm 1.36 does not start it: upgrade etcd to 3.6 before Kubernetes"
    reason = "kubeadm starts new members with this version"
    step = Step(config_host(state), Action.UPDATE_KUBEADM_CONFIG, reason, diff=diff)
    return planned._replace(waves=(*planned.waves, (step,))).noting([step], [note])


def _tag_diff(config: Maybe[str], member: MemberState) -> str | Fault:
    """Return what changes in kubeadm's configuration, or why it cannot get the member's tag."""
    if member.settings.etcd_preset != "kubeadm":
        return NOT_BUILT_BY_KUBEADM
    if isinstance(config, Unknown):
        return Fault(config.reason, "leave it out, or make kubectl work there")
    try:
        return definition_diff(config, with_image_tag(config, member.settings.etcd_image), NAME)
    except ValueError as error:
        return Fault(str(error), "leave it out")


def _tag_follows(planned: Plan, desired: DesiredState, state: ClusterState) -> bool:
    """Whether kubeadm's configuration has a tag that is outdated once the plan has given every member its release."""
    pinned = desired.get(KubeadmConfig).image_tag
    expected = parse_version(state.members[0].settings.etcd_version)
    upgraded = {step.host for step in planned.steps if step.action in {Action.UPGRADE_MEMBER, Action.FINISH_UPGRADE}}
    running = {member.name: member.status and version_or_none(member.status.version) for member in state.members}
    if not pinned or any(version != expected for name, version in running.items() if name not in upgraded):
        return False
    # A later tag was set for an upgrade that is still to come, unless this is a downgrade.
    is_later = (version_or_none(pinned) or expected) > expected
    is_upgrade = any((running[name] or expected) < expected for name in upgraded)
    return not is_later or (desired.names_version and not is_upgrade)
