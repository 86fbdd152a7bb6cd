"""How the values of a database are encrypted. It has names of keys, and never keys or values."""

from typing import Annotated

from pydantic import Field

from nornir_etcd.report.part import Part


class EncryptionCount(Part):
    """The objects of one resource that are stored under one provider and key."""

    resource: Annotated[str, Field(description="As kubectl names it, such as secrets")]
    provider: Annotated[str, Field(description="aescbc, aesgcm, secretbox or kms; identity for plain text")]
    key: Annotated[str, Field(description="Name of the key or KMS plugin, up to its first colon; empty for identity")]
    count: Annotated[int, Field(ge=1, description="Objects that exist; their former revisions are not counted")]
    example: Annotated[str, Field(description="The name of one of them in etcd")]
    prefix: Annotated[str, Field(description="The --etcd-prefix of their API servers")] = "/registry"
