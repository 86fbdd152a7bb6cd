"""Parses the image references in inventories and archives."""

from typing import NamedTuple


class Reference(NamedTuple):
    """A full reference, such as `etcd_image` in the inventory.

    Args:
        registry: host or host:port.
        repository: path in the registry.
        tag: the tag.
        digest: the required digest `sha256:...`; empty for any.
    """

    registry: str
    repository: str
    tag: str
    digest: str = ""

    @property
    def tagged(self) -> str:
        """The reference without a digest, as runtimes list it."""
        return f"{self.registry}/{self.repository}:{self.tag}"

    @property
    def path(self) -> str:
        """The repository's path in the registry's API. On docker.io, a name without a slash is below `library/`."""
        is_official = self.registry == "docker.io" and "/" not in self.repository
        return f"library/{self.repository}" if is_official else self.repository

    def __str__(self) -> str:
        return f"{self.tagged}@{self.digest}" if self.digest else self.tagged


def parse_reference(text: str) -> Reference:
    """Parse `registry/repository:tag` with an optional `@digest`. The settings have already validated the text."""
    tagged, _, digest = text.partition("@")
    registry, _, path = tagged.partition("/")
    repository, _, tag = path.rpartition(":")
    return Reference(registry, repository, tag, digest)


def name_and_tag(name: str) -> str:
    """Return the last part of a name with its tag: etcd:3.5.16-0 for registry.k8s.io/etcd:3.5.16-0.

    Companies change registry and project when they copy an image. Name and tag stay the same.
    """
    return name.partition("@")[0].rpartition("/")[2]
