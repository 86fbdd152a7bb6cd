"""Checks whether the hosts have the expected image, and all the same one."""

from collections import defaultdict
from collections.abc import Mapping

from nornir_etcd.deployment.files.service import release_of
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Step
from nornir_etcd.unknown import Unknown

REMEDY = (
    "pull it again on the host that differs (crictl pull, docker pull), which does not disturb a running member; "
    "a tag must not move in the registry"
)
_OF_SERVICES = "install the same build of etcd on the host that differs; a member runs it from its next start"
_IMAGE = "sha256:"
"""Begins the digests of images, and not those of programs."""


def pulls(state: ClusterState, hosts: frozenset[str]) -> tuple[Step, ...]:
    """Plan to pull the image on every host in `hosts` that certainly lacks it."""
    return tuple(
        Step(member.name, Action.PULL_IMAGE, f"{member.settings.etcd_image} is not on the host")
        for member in state.on(hosts)
        if not isinstance(images := member.host.images, Unknown)
        and member.settings.etcd_image not in images
        and not _has_programs(member)
    )


def _has_programs(member: MemberState) -> bool:
    """Whether a service that others have made has the programs of the expected release."""
    text = member.definition or ""
    return (
        member.form.has_programs
        and member.paths.foreign
        and release_of(text) == str(parse_version(member.settings.etcd_version))
    )


def image_digests(state: ClusterState) -> dict[str, frozenset[str]]:
    """Return the digests of the expected image on each host that has it.

    During an upgrade, these are only the hosts on which the same release is expected as on the first one.
    """
    version = state.members[0].settings.etcd_version
    return {
        member.name: digests[member.settings.etcd_image]
        for member in state.members
        if not isinstance(digests := member.host_details.digests, Unknown)
        and member.settings.etcd_image in digests
        and member.settings.etcd_version == version
    }


def image_difference(digests_by_host: Mapping[str, frozenset[str]]) -> str:
    """Return a text that shows which host has which image; empty if all have a digest in common.

    The programs of services have digests of their own, so they are only compared with each other.
    """
    kinds: dict[bool, dict[str, frozenset[str]]] = defaultdict(dict)
    for host, digests in digests_by_host.items():
        kinds[_is_image(digests)][host] = digests
    differing = [kind for kind in kinds.values() if not frozenset.intersection(*kind.values())]
    return ", ".join(f"{host} has {short_digest(digests)}" for kind in differing for host, digests in kind.items())


def image_remedy(digests_by_host: Mapping[str, frozenset[str]]) -> str:
    """Return what to do about an `image_difference`. A service has programs, which no runtime pulls."""
    images = {host: digests for host, digests in digests_by_host.items() if _is_image(digests)}
    return REMEDY if image_difference(images) else _OF_SERVICES


def _is_image(digests: frozenset[str]) -> bool:
    return all(digest.startswith(_IMAGE) for digest in digests)


def short_digest(digests: frozenset[str]) -> str:
    """Return the first 13 digits of a digest, like crictl."""
    return min(digests).removeprefix(_IMAGE)[:13]
