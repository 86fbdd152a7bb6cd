"""etcd as a static Pod, which the kubelet starts when its manifest appears or changes."""

from collections.abc import Mapping

from nornir_etcd.forms.base import Form, FormFile
from nornir_etcd.model import pod_edit
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.manifest import TEMPLATE, FirstStart, render
from nornir_etcd.model.paths import MANIFEST_MODE, Layout


class StaticPod(Form):
    """A static Pod. The container runtime has its image, and the kubelet restarts it."""

    template = TEMPLATE

    def rendered(
        self, member: Member, cluster: Cluster, *, template: str, trusted: bytes | None, first_start: FirstStart | None
    ) -> str:
        """Return the manifest, from the template."""
        return render(member, cluster, template=template, trusted=trusted, first_start=first_start)

    def edited(self, text: str, flags: Mapping[str, str | None], image: str) -> str:
        """Return the manifest with these flags and this image."""
        return pod_edit.edited_manifest(text, flags=flags, annotations={}, image=image, name="etcd")

    def files(self, text: str, paths: Layout) -> tuple[FormFile, ...]:
        """Return the manifest."""
        return (FormFile(paths.pod, text, MANIFEST_MODE),)

    def by_hand(self, text: str, paths: Layout) -> str:  # noqa: ARG002 - as in Form
        """The kubelet must not read an incomplete manifest, so it is renamed into place."""
        copy = f"{paths.staging}/etcd.yaml"
        return f"cp {paths.former} {copy} && mv {copy} {paths.manifest}"
