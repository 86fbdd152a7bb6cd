"""Edits the definitions of an adopted cluster in place. Only what the inventory sets explicitly is changed."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.deployment.files import config_file, config_keys
from nornir_etcd.deployment.modes import mode_of_definition, require_changeable
from nornir_etcd.etcd.flags import BOOLEAN, knows_flag, tls_min_conflicts, translate_flags, value_syntax
from nornir_etcd.etcd.urls import replace_url_hosts, urls_in
from nornir_etcd.etcd.versions import Version, parse_version, version_or_none
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.definition import command_flags, image_of
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.metrics_in_place import metrics_flag
from nornir_etcd.model.own_urls import lost_addresses, own_url_flags, url_flags
from nornir_etcd.model.sibling import replace_words
from nornir_etcd.model.uneditable import Uneditable, manual_edit_remedy
from nornir_etcd.settings import Settings
from nornir_etcd.settings.addresses import image_tag, tag_for_release
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState

FLAGS = {
    "etcd_election_timeout": "election-timeout",
    "etcd_heartbeat_interval": "heartbeat-interval",
    "etcd_quota_backend_bytes": "quota-backend-bytes",
    "etcd_snapshot_count": "snapshot-count",
    "etcd_tls_min_version": "tls-min-version",
}
"""The etcd flag for each inventory variable that sets one. Any other flag is set through etcd_extra_args."""
IMAGE_VARIABLES = {"etcd_image", "registry", "registry_project"}
"""The variables that set an image's name."""

UPSTREAM_IMAGES = ("quay.io/coreos/etcd", "gcr.io/etcd-development/etcd")
"""The images that the etcd project publishes. Their tags begin with v."""


class _FlagChanges(NamedTuple):
    flags: dict[str, str | None]
    reasons: list[str]  # the explanations for the changes that the inventory has not asked for


def edited_in_place(member: MemberState) -> str:
    """Return a member's current definition, edited to have the flags and the release that the inventory sets.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    text = _readdressed_definition(member)
    differing: dict[str, str | None] = {}
    release = ""
    try:
        present = _present_flags(member, text)
        if present is None:  # The flags are unknown, so the member starts as it did before.
            return text
        differing = _pending_changes(member, text, present)
        release = "" if _has_release(member, text) else member.settings.etcd_version
        if release and config_file.FLAG in present and not member.hidden_by:
            _require_known_command(member, text)
        if not differing and not release:
            return text
        return require_changeable(member.deploy_mode).edited(text, differing, member.settings.etcd_image)
    except ValueError as error:
        fault = Fault(f"{member.paths.definition}: {error}", manual_edit_remedy(member, differing, release))
        raise Uneditable(member.name, fault) from error


def differing_flags(member: MemberState) -> dict[str, str | None]:
    """Return the flags that must change for a member to match the inventory; empty if its flags are unknown.

    Raises:
        Uneditable: the definition cannot be parsed, or etcd would not start with these flags.
    """
    text = member.definition or ""
    try:
        present = None if member.lacks_definition else _present_flags(member, text)
        return {} if present is None else _pending_changes(member, text, present)
    except ValueError as error:
        raise Uneditable(member.name, Fault(str(error))) from error


def _pending_changes(member: MemberState, text: str, present: Mapping[str, str]) -> dict[str, str | None]:
    changes = _flag_changes(member, present).flags | metrics_flag(member, text, present)
    return {name: value for name, value in changes.items() if not _has_flag(present, name, value)}


def _has_flag(present: Mapping[str, str], name: str, value: str | None) -> bool:
    """Whether a flag has this value already. A configuration file spells some values in another way."""
    if config_file.FLAG not in present:
        return present.get(name) == value
    with suppress(ValueError):
        value = value and config_keys.round_trip_value(name, value)
    return present.get(name, "") == (value or "")


def _require_known_command(member: MemberState, text: str) -> None:
    """Raise Uneditable if the new release does not know a flag that is on the command line beside --config-file.

    etcd ignores such flags, but it still does not start with an unknown one.
    """
    release = parse_version(member.settings.etcd_version)
    in_command = require_changeable(member.deploy_mode).strict_flags(text)
    if unknown := [f"--{name}" for name in sorted(in_command) if knows_flag(release, name) is False]:
        reason = f"{member.paths.definition}: etcd {release} does not start with {', '.join(unknown)}"
        raise Uneditable(
            member.name, Fault(reason, "remove that from the command: beside --config-file it has no effect")
        )


def _present_flags(member: MemberState, text: str) -> Mapping[str, str] | None:
    """Return the flags in a definition or, if it hides them, the flags of the process; None if those are unknown."""
    if not member.hidden_by:
        return command_flags(text)
    return None if isinstance(member.flags, Unknown) else member.flags


def _readdressed_definition(member: MemberState) -> str:
    """Return a member's definition, with its host's current address in place of addresses that the host has lost."""
    text = member.definition or ""
    if lost := lost_addresses(member):
        flags = {name: ",".join(urls_in(urls)) for name, urls in own_url_flags(member).items()}
        return with_urls(replace_words(replace_url_hosts(text, lost), lost), flags, member)
    return text


def with_urls(text: str, flags: Mapping[str, str], member: MemberState) -> str:
    """Return a member's definition with new values for its name, or for flags that list URLs.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    present = url_flags(text)
    changes = {name: urls for name, urls in flags.items() if present.get(name) != urls}
    try:
        return require_changeable(member.deploy_mode).edited(text, changes, image_of(text)) if changes else text
    except ValueError as error:
        fault = Fault(f"{member.paths.definition}: {error}", manual_edit_remedy(member, changes, ""))
        raise Uneditable(member.name, fault) from error


def flag_change_reasons(members: Iterable[MemberState]) -> tuple[str, ...]:
    """Return a line that explains each flag change which the inventory has not asked for, with the affected hosts."""
    hosts = defaultdict[str, list[str]](list)
    for member in members:
        with suppress(ValueError):  # `edited_in_place` reports the error.
            flags = _present_flags(member, member.definition) if member.definition else None
            for reason in _flag_changes(member, flags).reasons if flags else ():
                hosts[reason].append(member.name)
    return tuple(f"{', '.join(names)}: {reason}" for reason, names in hosts.items())


def package_upgrade_warnings(files: Mapping[str, Mapping[str, str]]) -> Iterator[str]:
    """Yield a warning with a remedy for each changed file that the next upgrade of an OS package would overwrite.

    Args:
        files: the package of each changed file, by host and path.
    """
    hosts = defaultdict[tuple[str, str], list[str]](list)
    for host, packages in files.items():
        for path_and_package in packages.items():
            hosts[path_and_package].append(host)
    for (path, package), names in hosts.items():
        remedy = f"hold the package {package}"
        if path.endswith(".service"):
            remedy = "copy it to /etc/systemd/system, and set etcd_unit_path to the copy"
        yield f"{', '.join(names)}: the next upgrade of the package {package} replaces {path}: {remedy}"


def settings_as_found(member: Member, text: str | None, newest: str = "") -> Settings:
    """Return an adopted member's settings with the release and image found on its host, unless the inventory sets them.

    Args:
        member: the member as defined in the inventory.
        text: the member's current definition.
        newest: the newest release that any member has: see `newest_tag`.
    """
    settings = member.settings
    present = image_of(text or "")
    name, _, tag = present.partition("@")[0].rpartition(":")
    if settings.etcd_preset == "cfssl" or version_or_none(tag) is None:
        return settings
    version = (
        settings.etcd_version if "etcd_version" in member.set_variables else max(tag, newest, key=_release_sort_key)
    )
    # A service's binaries are extracted from the inventory's image.
    is_named = mode_of_definition(text or "").uses_host_binaries or not IMAGE_VARIABLES.isdisjoint(member.set_variables)
    if is_named:
        name = settings.etcd_image.rpartition(":")[0]
    else:
        version = tag_for_release(version, tag) or version
    version = _published_tag(name, version)
    if version == tag and not is_named:
        return settings.model_copy(update={"etcd_version": tag, "etcd_image": present})
    return settings.model_copy(update={"etcd_version": version, "etcd_image": f"{name}:{version}"})


def settings_for_release(member: Member, release: Version, image: str = "") -> Settings:
    """Return a member's settings with a release that etcd has reported, unless the inventory prescribes the release.

    Args:
        member: the member as defined in the inventory.
        release: the release, from a member's status or from a backup.
        image: the image that ran it, if that is known. Only the style of its tag is used.
    """
    settings = member.settings
    if member.is_prescribed("etcd_version"):
        return settings
    name = settings.etcd_image.partition("@")[0].rpartition(":")[0]
    # A service that another tool installed has no image, only a release.
    style = image_tag(image) if "/" in image else settings.etcd_version
    tag = _published_tag(name, tag_for_release(str(release), style) or str(release))
    if tag == settings.etcd_version:
        return settings
    return settings.model_copy(update={"etcd_version": tag, "etcd_image": f"{name}:{tag}"})


def _published_tag(name: str, tag: str) -> str:
    """Return a tag as the etcd project spells it if the image is one of theirs; otherwise unchanged."""
    return f"v{re.sub('^v|-[0-9]+$', '', tag)}" if name in UPSTREAM_IMAGES else tag


def newest_tag(members: Iterable[MemberState]) -> str:
    """Return the image tag of the newest release that any member has.

    An interrupted upgrade may have left one member ahead. A service may also run a newer release than is on its disk.
    """
    tags = (
        tag for member in members for tag in (image_tag(image_of(member.last_definition or "")), member.other_release)
    )
    return max(tags, key=_release_sort_key, default="")


def _release_sort_key(tag: str) -> tuple[int, ...]:
    return version_or_none(tag) or ()


def _flag_changes(member: MemberState, present: Mapping[str, str]) -> _FlagChanges:
    """Return the flags that the inventory sets, and translations of flags that a new release series does not know."""
    settings = member.settings
    text = member.definition or ""
    inventory_flags = {
        flag: str(getattr(settings, name)) for name, flag in FLAGS.items() if name in member.set_variables
    }
    inventory_flags |= settings.etcd_extra_args
    # Another tool may have replaced only the binaries. The flags then belong to the release that still runs.
    current_releases = filter(None, map(version_or_none, (image_tag(image_of(text)), member.other_release)))
    expected = parse_version(settings.etcd_version)
    flags = {**present, **inventory_flags}
    changes = dict[str, str | None]()
    reasons = list[str]()
    if any(release.series != expected.series for release in current_releases):
        effective = _effective_flags(member, flags)
        changes, reasons = translate_flags(effective, expected)
        changes |= {name: None for name in flags if name not in effective and knows_flag(expected, name) is False}
    for name in tls_min_conflicts(flags):
        conflict = f"--{name} together with --tls-min-version={flags['tls-min-version']}"
        if name in inventory_flags:
            raise ValueError(f"etcd does not start with {conflict}")
        changes[name] = None
        reasons.append(f"--{name} is removed: etcd does not start with {conflict}")
    return _FlagChanges({**inventory_flags, **changes}, reasons)


def _effective_flags(member: MemberState, flags: Mapping[str, str]) -> dict[str, str]:
    """Return the flags that have an effect. A boolean flag without a value is true, and an empty variable is unset."""
    in_command = (
        flags if member.hidden_by else require_changeable(member.deploy_mode).strict_flags(member.definition or "")
    )
    return {
        name: value or ("true" if value_syntax(name) is BOOLEAN else "")
        for name, value in flags.items()
        if value or name in in_command
    }


def _has_release(member: MemberState, text: str) -> bool:
    """Whether a definition has the expected image or, for binaries, release. True if a script hides the release."""
    image = image_of(text)
    if member.hidden_by and not image:
        return True
    if member.deploy_mode.uses_host_binaries:
        return version_or_none(image.rpartition(":")[2]) == parse_version(member.settings.etcd_version)
    return image == member.settings.etcd_image
