"""Message classes from a simple .proto file, without generated code. Pure: no I/O but reading that file.

On the wire, only the field numbers matter, not the message's name. So messages use their own package name, and do not
conflict with those of the package etcd3.
"""

import re
from functools import cache
from pathlib import Path
from typing import Any

from google.protobuf.descriptor_pb2 import DescriptorProto, FieldDescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass


@cache
def message_class(path: Path, name: str) -> Any:
    """Return the class of a message. Its fields are known only at run time, hence Any.

    Args:
        path: the .proto file. It may have scalar fields and fields of a message, but no enum, oneof or map.
        name: name of the message.

    Raises:
        KeyError: the file has no such message.
    """
    file, pool = _read_proto(path)
    return GetMessageClass(pool.FindMessageTypeByName(f"{file.package}.{name}"))


@cache
def _read_proto(path: Path) -> tuple[FileDescriptorProto, DescriptorPool]:
    text = path.read_text(encoding="utf-8")
    (package,) = re.findall(r"^package (.+);", text, re.MULTILINE)
    file = FileDescriptorProto(name=str(path), package=package, syntax="proto3")
    for name, body in re.findall(r"^message (\w+) \{(.*?)\}", text, re.DOTALL | re.MULTILINE):
        fields = re.findall(r"(repeated )?(\w+) (\w+) = (\d+);", body)
        file.message_type.append(
            DescriptorProto(name=name, field=[_describe_field(package, *field) for field in fields])
        )
    pool = DescriptorPool()
    pool.Add(file)
    return file, pool


def _describe_field(package: str, repeated: str, kind: str, name: str, number: str) -> FieldDescriptorProto:
    """Describe one field: a scalar type or a named message."""
    scalar = getattr(FieldDescriptorProto, f"TYPE_{kind.upper()}", None)
    return FieldDescriptorProto(
        name=name,
        number=int(number),
        label=FieldDescriptorProto.LABEL_REPEATED if repeated else FieldDescriptorProto.LABEL_OPTIONAL,
        type=scalar or FieldDescriptorProto.TYPE_MESSAGE,
        type_name=None if scalar else f".{package}.{kind}",
    )
