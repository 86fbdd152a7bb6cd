"""The JSON documents of images, with the fields that this program uses.

OCI image format: https://github.com/opencontainers/image-spec/blob/v1.1.0/spec.md (index, manifest, config).
manifest.json is the format of `docker save`: https://github.com/moby/moby/blob/v27.0.0/image/tarexport/tarexport.go
"""

from typing import Annotated, Any, Literal

from pydantic import AliasPath, BaseModel, ConfigDict, Field, RootModel, TypeAdapter, ValidationError
from pydantic.alias_generators import to_camel, to_pascal

OCI_INDEX = "application/vnd.oci.image.index.v1+json"
OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
OCI_CONFIG = "application/vnd.oci.image.config.v1+json"
OCI_LAYER = "application/vnd.oci.image.layer.v1.tar"
_DOCKER = "application/vnd.docker.distribution.manifest"
ACCEPT_HEADER = ", ".join((OCI_INDEX, OCI_MANIFEST, f"{_DOCKER}.list.v2+json", f"{_DOCKER}.v2+json"))
"""All types of indexes and manifests, for the Accept header."""

FULL_NAME = "io.containerd.image.name"
"""Annotation with the full reference, from containerd and Docker."""
REF_NAME = "org.opencontainers.image.ref.name"
"""Annotation with a tag or a reference (image-spec, annotations.md)."""

Digest = Annotated[str, Field(pattern=r"^sha256:[0-9a-f]{64}$")]


class _Document(BaseModel):
    model_config = ConfigDict(extra="ignore", frozen=True, alias_generator=to_camel)


class Descriptor(_Document):
    """An OCI descriptor: a reference to a manifest, configuration or layer by its digest."""

    digest: Digest
    size: Annotated[int, Field(ge=0, strict=True)]
    annotations: dict[str, Any] | None = None
    platform: dict[str, Any] = {}


class Index(_Document):
    """An OCI index: the list of an image's manifests for several platforms, or of all images in an archive."""

    schema_version: Literal[2]
    media_type: str = OCI_INDEX
    manifests: list[Descriptor]


class ImageManifest(_Document):
    """An OCI manifest: the configuration and layers of an image for one platform."""

    schema_version: Literal[2]
    media_type: str = OCI_MANIFEST
    config: Descriptor
    layers: list[Descriptor]


class DockerSaveEntry(_Document):
    """The entry for one image in the manifest.json that `docker save` writes."""

    model_config = ConfigDict(alias_generator=to_pascal)

    config: str
    repo_tags: list[str] | None = None
    layers: list[str]


class ImageConfig(_Document):
    """An image's configuration: its platform, and the digests of its uncompressed layers."""

    system: Annotated[str, Field(alias="os", min_length=1)]
    architecture: Annotated[str, Field(min_length=1)]
    diff_ids: Annotated[list[Digest], Field(validation_alias=AliasPath("rootfs", "diff_ids"))]


class IndexOrManifest(RootModel[Annotated[Index | ImageManifest, Field(union_mode="left_to_right")]]):
    """A document that is either an index or a manifest. Its fields decide, because `mediaType` is optional."""


def load_document[Kind](kind: type[Kind], raw: bytes) -> Kind:
    """Parse and validate JSON as a document of the given type.

    Raises:
        ValueError: it is not a document of this kind; the message names the field.
    """
    try:
        return TypeAdapter(kind).validate_json(raw)
    except ValidationError as error:
        first = error.errors(include_url=False, include_context=False)[0]
        place = ".".join(str(part) for part in first["loc"]) or "document"
        raise ValueError(f"{place}: {first['msg']}") from error
