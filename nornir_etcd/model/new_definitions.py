"""Builds the parts of a member's expected definition that come from files on the hosts instead of the template.

In an adopted cluster, that includes the definition of a joining host, and of a member that changes its deploy mode.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from nornir_etcd.deployment.files.pod_edit import with_selinux_type
from nornir_etcd.deployment.files.process import FILE_FLAGS
from nornir_etcd.deployment.files.service import docker_options
from nornir_etcd.deployment.modes import mode_of_definition, require_changeable
from nornir_etcd.etcd.flags import knows_flag
from nornir_etcd.etcd.urls import METRICS_PORT, has_url, urls_in
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.definition import (
    METRICS_URL,
    FirstStart,
    image_of,
    starts_alike,
    without_ca_fingerprint,
)
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.host_paths import host_flags
from nornir_etcd.model.in_place import edited_in_place, settings_as_found, with_urls
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_in_place import metrics_flag
from nornir_etcd.model.own_urls import PEER_URLS, url_flags
from nornir_etcd.model.sibling import definition_from_sibling, joining_urls
from nornir_etcd.model.uneditable import Uneditable
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState

_READYZ_STARTUP_PROBE = r"(?m)^(( *)startupProbe:\n(?:\2 .*\n)*?\2 +path: )/readyz$"
"""The pattern of kubeadm's startup probe on /readyz. That probe fails for learners, so the kubelet would restart a
learner that takes minutes to catch up.
"""
SELINUX_TYPE = "spc_t"
"""The SELinux type of etcd's Pod. In Debian's and Red Hat's policy, the usual container_t cannot use the host's data
directory, and the kubelet does not relabel a hostPath volume."""
JOIN_REMEDY = "add the member by hand, with `etcdctl member add` and the flags that it prints"
_CANNOT_MOVE = "its etcd_deploy_mode cannot be changed"
_METRICS = "listen-metrics-urls"
_ANSWER_ON_LOOPBACK = ("127.0.0.1", "localhost", "0.0.0.0", "::")  # noqa: S104 - compared, not bound


def joining_definition(member: MemberState, members: Iterable[MemberState], start: FirstStart | None) -> str | None:
    """Return the definition for a host that joins, adapted from another member's; None if no member has one.

    A host gets its own previous definition back if it was a member at this address before, with the same image as the
    other members.

    Args:
        member: the new member.
        members: all members, with the known state of their hosts.
        start: the member list that the host joins; None as long as the join is only planned.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    alike = (other for other in members if other.deploy_mode.is_run_by_kubelet == member.deploy_mode.is_run_by_kubelet)
    sibling = next((other for other in alike if other.definition and other.name != member.name), None)
    text = member.previous_definition
    image = image_of(text or "")
    if (
        text is None
        or not has_url(urls_in(url_flags(text).get(PEER_URLS, "")), member.peer_url)
        or not image
        or (sibling and image_of(sibling.definition or "") != image)
        or member.has_other_data(text)
    ):
        if sibling is None:
            return None
        if isinstance(sibling.written_flags, Unknown):
            fault = Fault(
                f"its files cannot be copied from those of {sibling.name}: {sibling.written_flags.reason}", JOIN_REMEDY
            )
            raise Uneditable(member.name, fault)
        own = {**joining_urls(url_flags(sibling.definition), member), "name": member.etcd_name}
        text = with_urls(definition_from_sibling(sibling, member), own, member)
        text = re.sub(_READYZ_STARTUP_PROBE, r"\g<1>/livez", text)
    text = with_urls(text, metrics_flag(member, text, url_flags(text)), member)
    return text if start is None else with_first_start(text, member, start)


def with_first_start(text: str, member: MemberState, start: FirstStart) -> str:
    """Return a new member's definition with its name and the --initial-cluster flags for its first start.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    state = "existing" if start.joining else "new"
    flags = {"name": member.etcd_name, "initial-cluster": start.initial_cluster, "initial-cluster-state": state}
    try:
        image = settings_as_found(member, text, member.settings.etcd_version).etcd_image
        return require_changeable(member.deploy_mode).edited(text, flags, image)
    except ValueError as error:
        raise Uneditable(member.name, Fault(f"{member.paths.definition}: {error}", JOIN_REMEDY)) from error


def in_expected_deploy_mode(member: MemberState, text: str) -> MemberState:
    """Return a copy of a member as if it had been moved to its expected deploy mode, with the same flags and release.

    Args:
        member: a member that is to be moved, or whose move was interrupted.
        text: the rendered definition for the expected mode. If the host has kept a previous definition for that mode,
            the previous definition is used instead.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    previous = member.previous_definition
    present = member.active_definition or ""
    if isinstance(member.written_flags, Unknown):
        raise Uneditable(member.name, Fault(member.written_flags.reason, _CANNOT_MOVE))
    text = f"{without_ca_fingerprint(text)}\n"  # Only clusters that nornir-etcd has built note their CAs.
    if (
        previous is not None
        and isinstance(member.deploy_mode, mode_of_definition(previous))
        and not docker_options(previous)
    ):
        text = text if member.has_other_data(previous) else previous
    if previous != present:
        flags = host_flags(text)
        expected = _known_flags(present, member)
        if member.deploy_mode.is_run_by_kubelet:
            expected[_METRICS] = _with_probe_url(expected.get(_METRICS, ""))
        elif text == previous and _METRICS not in flags and expected.get(_METRICS) == METRICS_URL:
            del expected[_METRICS]  # The flag only served the probes of the static Pod.
        changes: dict[str, str | None] = {name: None for name in flags if name not in expected}
        changes |= {name: value for name, value in expected.items() if flags.get(name) != value}
        try:
            text = require_changeable(member.deploy_mode).edited(text, changes, member.settings.etcd_image)
        except ValueError as error:
            raise Uneditable(member.name, Fault(f"{member.starting_file}: {error}", _CANNOT_MOVE)) from error
        flags = host_flags(text)
        if wrong := [name for name in ("data-dir", *FILE_FLAGS) if flags.get(name, "") != expected.get(name, "")]:
            problem = f"none of its volumes has {expected.get(wrong[0])}, which --{wrong[0]} needs"
            raise Uneditable(member.name, Fault(f"{member.paths.definition}: {problem}", _CANNOT_MOVE))
    host = replace(member.host, texts={**member.host.texts, member.paths.definition: text})
    return replace(member, host=host)


def _known_flags(present: str, member: MemberState) -> dict[str, str]:
    """Return a definition's flags without the variables that the member's release does not know.

    etcd ignores an unknown variable, but would not start if that variable became an argument.
    """
    release = parse_version(member.settings.etcd_version)
    flags = host_flags(present)
    in_command = mode_of_definition(present).strict_flags(present)
    # A flag without a value is true; a variable without one is not set.
    return {
        name: value or "true"
        for name, value in flags.items()
        if name in in_command or (value and knows_flag(release, name))
    }


def _with_probe_url(metrics_urls: str) -> str:
    """Return the metrics URLs, extended by the loopback URL that the kubelet probes if none of them covers it."""
    urls = [urlsplit(url) for url in metrics_urls.split(",")]
    if any(url.port == METRICS_PORT and url.hostname in _ANSWER_ON_LOOPBACK for url in urls):
        return metrics_urls
    return f"{metrics_urls},{METRICS_URL}".lstrip(",")


def definition_without_template(
    member: MemberState, members: Iterable[MemberState], first_start: FirstStart | None
) -> str | None:
    """Return a member's expected definition in an adopted cluster; None if the template has to be rendered.

    A member in a read-only deploy mode has no definition, so the result is empty.

    Args:
        member: the member, with the known state of its host.
        members: the other members, with the known state of their hosts. A new member's definition is copied from
            theirs.
        first_start: values for a first start that is still to come.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    if not member.deploy_mode.can_start:
        return ""
    if not member.paths.foreign:
        return None
    member = member.before_stop()
    if member.definition is not None:
        return edited_in_place(member)
    siblings = [other.before_stop() for other in members]
    return None if member.is_moving else joining_definition(member, siblings, first_start)


def adapt_to_host(rendered: str, member: MemberState) -> str:
    """Return a rendered definition plus what its host needs: an SELinux type, drop-ins, or a moving member's flags.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    if not _keeps_running(member, rendered):
        rendered = for_selinux(rendered, member)
    if member.paths.foreign and member.is_moving:
        return edited_in_place(in_expected_deploy_mode(member, rendered))
    if not member.definition:
        return rendered
    return require_changeable(member.deploy_mode).with_additions(rendered, member.definition)


def _keeps_running(member: MemberState, rendered: str) -> bool:
    """Whether the member runs with the rendered definition, so that any addition would restart it."""
    return member.definition is not None and starts_alike(member.definition, rendered) and not member.host.is_idle


def for_selinux(text: str, member: MemberState) -> str:
    """Return a manifest with the SELinux type that it needs on the member's host. A unit needs none.

    A member keeps the type if SELinux is switched off later, so that this does not restart it.

    Raises:
        Uneditable: the manifest cannot be edited.
    """
    if not member.deploy_mode.is_run_by_kubelet:
        return text
    if not member.host.has_selinux and SELINUX_TYPE not in (member.definition or ""):
        return text
    try:
        return with_selinux_type(text, SELINUX_TYPE)
    except ValueError as error:
        remedy = f"give the Pod `seLinuxOptions: {{type: {SELINUX_TYPE}}}` in its template"
        raise Uneditable(member.name, Fault(f"{member.paths.definition}: {error}", remedy)) from error
