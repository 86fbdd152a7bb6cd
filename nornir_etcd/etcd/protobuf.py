"""Creates protobuf's message classes at run time, so that the package needs neither protoc nor generated code.

A .txtpb file declares the messages. It has what protoc would make of a .proto file: a FileDescriptorProto, in
protobuf's text format. For example, `message Time { int64 seconds = 1; }` is written as:

    message_type {
      name: "Time"
      field { number: 1 name: "seconds" type: TYPE_INT64 }
    }

On the wire, only the field numbers matter, not the message's name. So messages use their own package name, and do not
conflict with those of the package etcd3.
"""

from functools import cache
from pathlib import Path
from typing import Any

from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass


@cache
def message_class(path: Path, name: str) -> Any:
    """Return the class of a message. Its fields are known only at run time, hence Any.

    Args:
        path: the .txtpb file.
        name: name of the message.

    Raises:
        KeyError: the file has no such message.
    """
    file, pool = _load_descriptor(path)
    return GetMessageClass(pool.FindMessageTypeByName(f"{file.package}.{name}"))


@cache
def _load_descriptor(path: Path) -> tuple[FileDescriptorProto, DescriptorPool]:
    file = text_format.Parse(path.read_text(encoding="utf-8"), FileDescriptorProto())
    pool = DescriptorPool()
    pool.Add(file)
    return file, pool
