"""Chooses the image tag for the version that an operator has passed to `upgrade`."""

import re
from dataclasses import replace

from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.settings.addresses import image_tag, tag_for_release
from nornir_etcd.unknown import Unknown


def with_running_tags(cluster: Cluster, observation: ClusterObservation) -> Cluster:
    """Return the cluster with its version in the style of the running tag: 3.5.30 becomes 3.5.30-0 after 3.5.16-0.

    The version is unchanged if it names a build (-1) or a digest, or if a host already has exactly that image.
    """
    version = cluster.members[0].settings.etcd_version
    expected = {member.settings.etcd_image for member in cluster.members}
    if not re.fullmatch(r"v?[0-9.]+", version) or any("@" in image for image in expected):
        return cluster
    members = [MemberState.of(member, observation.hosts[member.name]) for member in cluster.members]
    # A service that another tool installed has no image, only a release.
    running = [image for member in members if "/" in (image := image_of(member.active_definition or ""))]
    stored = [
        image for member in members if not isinstance(member.host.images, Unknown) for image in member.host.images
    ]
    if not running or not expected.isdisjoint([*running, *stored]):
        return cluster
    # The running tags differ if an upgrade was interrupted.
    newest = max(map(image_tag, running), key=lambda tag: version_or_none(tag) or ())
    tag = tag_for_release(version.removeprefix("v"), newest) or version
    retagged = []
    for member in cluster.members:
        image = f"{member.settings.etcd_image.rpartition(':')[0]}:{tag}"
        settings = member.settings.model_copy(update={"etcd_version": tag, "etcd_image": image})
        retagged.append(replace(member, settings=settings))
    return replace(cluster, members=tuple(retagged))
