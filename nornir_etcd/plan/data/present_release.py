"""Determines the release and the image with which a restore or recovery works: those that the hosts have.

A cluster that another tool built has no default release, and its members start again as they did before. And in an
emergency, the registry may be unreachable, or may even run on the cluster that is down.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.etcd.versions import Version, parse_version, version_or_none
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.in_place import newest_tag
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.data.prerequisites import Prerequisites
from nornir_etcd.plan.deployment import releases
from nornir_etcd.plan.deployment.stopped import unwritable_definitions
from nornir_etcd.settings.addresses import image_tag
from nornir_etcd.unknown import Unknown


class KeptRelease(NamedTuple):
    """The release that a recovery keeps, and the newer one in the inventory."""

    kept: Version
    expected: Version

    def __str__(self) -> str:
        later = f"for {self.expected}, run `nornir-etcd upgrade` afterwards"
        return f"the cluster keeps etcd {self.kept}, which has written its data; {later}"


def is_release_known(state: ClusterState) -> bool:
    """Whether the expected release comes from the inventory or from a member, and is not just our default."""
    if state.members[0].is_prescribed("etcd_version"):
        return True
    return version_or_none(newest_tag(state.members)) is not None or releases.newest_release(state) is not None


def installed_release(prerequisites: Prerequisites, state: ClusterState, written_by: Version | None) -> Version | None:
    """Return the only release whose etcd is on the hosts and fits the data; None if there is none, or several.

    Args:
        prerequisites: what the hosts have.
        state: the cluster's state.
        written_by: any release of the series that has written the data; None if that is not known.
    """
    programs = (program for member in state.members for program in prerequisites.of(member).programs)
    installed = {program.release for program in programs if program.name == "etcd"}
    fitting = [release for release in installed if written_by is None or release.series == written_by.series]
    return fitting[0] if len(fitting) == 1 else None


def unknown_release_refusals(state: ClusterState, written_by: Version | None) -> tuple[Refusal, ...]:
    """Return the refusals for a cluster whose release nothing shows. A missing definition is named as the cause."""
    if missing := tuple(unwritable_definitions(state)):
        return missing
    problem = "no member runs, and no file on the hosts shows their release"
    if written_by is not None:
        problem += f"; the data was written by etcd {written_by.major}.{written_by.minor}"
    return (Refusal("version.unknown", state.name, problem, remedy="set etcd_version to that release"),)


def with_release(state: ClusterState, release: Version) -> Cluster:
    """Return the expected cluster with another release, as if the inventory had set it."""
    tag = releases.tag_of(state, release)
    members = []
    for member in state.cluster.members:
        name = member.settings.etcd_image.partition("@")[0].rpartition(":")[0]
        changed = _with_image(member, f"{name}:{tag}")
        members.append(replace(changed, set_variables=member.set_variables | {"etcd_version"}))
    return replace(state.cluster, members=tuple(members))


def with_present_images(state: ClusterState) -> Cluster:
    """Return the expected cluster, in which an adopted Pod keeps its image if its host lacks the inventory's."""
    used = [image_of(member.last_definition or "") for member in state.members]
    members = []
    for member, observed in zip(state.cluster.members, state.members, strict=True):
        images = observed.host.images
        is_pod = observed.paths.foreign and member.deploy_mode.is_run_by_kubelet
        if is_pod and not isinstance(images, Unknown) and member.settings.etcd_image not in images:
            members.append(_with_first_alike(member, (image for image in used if image in images)))
        else:
            members.append(member)
    return replace(state.cluster, members=tuple(members))


def _with_first_alike(member: Member, images: Iterable[str]) -> Member:
    """Return a member with the first of these images that has its release; unchanged if there is none."""
    release = parse_version(member.settings.etcd_version)
    image = next((image for image in images if version_or_none(image_tag(image)) == release), "")
    return _with_image(member, image) if image else member


def _with_image(member: Member, image: str) -> Member:
    settings = member.settings.model_copy(update={"etcd_version": image_tag(image), "etcd_image": image})
    return replace(member, settings=settings)
