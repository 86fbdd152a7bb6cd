"""Checks that the hosts have the expected image, and that its digest is the same on all of them."""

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
_BINARY_REMEDY = "install the same build of etcd on the host that differs; a member runs it from its next start"
_IMAGE_DIGEST_PREFIX = "sha256:"
"""The prefix of an image's digest. The digest of a binary has no such prefix."""


def pull_steps(state: ClusterState, hosts: frozenset[str]) -> tuple[Step, ...]:
    """Plan to pull the image on every host in `hosts` that certainly lacks it."""
    return tuple(
        Step(member.name, Action.PULL_IMAGE, f"{member.settings.etcd_image} is not on the host")
        for member in state.on(hosts)
        if not isinstance(images := member.host.images, Unknown)
        and member.settings.etcd_image not in images
        and not _has_binaries(member)
    )


def _has_binaries(member: MemberState) -> bool:
    """Whether a service that another tool installed already has the binaries of the expected release."""
    if not (member.deploy_mode.uses_host_binaries and member.paths.foreign):
        return False
    # The binaries stay on the host while a member is stopped or waits to join again, and its unit is kept aside.
    text = member.before_stop().definition or member.host.texts.get(member.paths.cleared, "")
    return release_of(text) == str(parse_version(member.settings.etcd_version))


def image_digests(state: ClusterState) -> dict[str, frozenset[str]]:
    """Return the digests of the expected image on each host that has it.

    During an upgrade, only the hosts that expect the same release as the first host are included.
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

    The digests of binaries are only compared with each other, not with those of images.
    """
    kinds: dict[bool, dict[str, frozenset[str]]] = defaultdict(dict)
    for host, digests in digests_by_host.items():
        kinds[_is_image(digests)][host] = digests
    differing = [kind for kind in kinds.values() if not frozenset.intersection(*kind.values())]
    return ", ".join(f"{host} has {short_digest(digests)}" for kind in differing for host, digests in kind.items())


def image_remedy(digests_by_host: Mapping[str, frozenset[str]]) -> str:
    """Return the remedy for an `image_difference`: pull the image again, or reinstall a service's binaries."""
    images = {host: digests for host, digests in digests_by_host.items() if _is_image(digests)}
    return REMEDY if image_difference(images) else _BINARY_REMEDY


def _is_image(digests: frozenset[str]) -> bool:
    return all(digest.startswith(_IMAGE_DIGEST_PREFIX) for digest in digests)


def short_digest(digests: frozenset[str]) -> str:
    """Return the first 13 digits of a digest, like crictl."""
    return min(digests).removeprefix(_IMAGE_DIGEST_PREFIX)[:13]
