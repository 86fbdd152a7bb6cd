"""A client for containerd's CRI. Its messages are declared at run time, from cri.proto in this folder."""

import re
from pathlib import Path
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

from nornir_etcd.lab.host.cri_client import RuntimeCallError

PACKAGE = "runtime.v1"

_Field = descriptor_pb2.FieldDescriptorProto
_ENTRY = [
    _Field(name=name, number=number, type=_Field.TYPE_STRING, label=_Field.LABEL_OPTIONAL)
    for number, name in ((1, "key"), (2, "value"))
]
"""The fields of a map of strings: protobuf transmits a map as a list of such entries."""


def file_descriptor(text: str) -> descriptor_pb2.FileDescriptorProto:
    """Translate the text of cri.proto (messages, enums, scalar and string-map fields) into a descriptor."""
    file = descriptor_pb2.FileDescriptorProto(name="cri.proto", package=PACKAGE, syntax="proto3")
    for kind, name, body in re.findall(r"(message|enum) (\w+) \{\n(.*?)\}", text, re.DOTALL):
        if kind == "enum":
            values = [{"name": value, "number": int(number)} for value, number in re.findall(r"(\w+) = (\d+);", body)]
            file.enum_type.add(name=name, value=values)
            continue
        message = file.message_type.add(name=name)
        fields = re.findall(r"(repeated )?(map<string, string>|\w+) (\w+) = (\d+);", body)
        for repeated, type_name, field_name, number in fields:
            label = _Field.LABEL_REPEATED if repeated or type_name.startswith("map") else _Field.LABEL_OPTIONAL
            field = message.field.add(name=field_name, number=int(number), label=label)
            if type_name.startswith("map"):
                entry = "".join(part.capitalize() for part in field_name.split("_")) + "Entry"
                message.nested_type.add(name=entry, field=_ENTRY, options={"map_entry": True})
                field.type_name = f".{PACKAGE}.{name}.{entry}"
            elif type_name.islower():  # a scalar: string, bool, int64
                field.type = _Field.Type.Value(f"TYPE_{type_name.upper()}")
            else:  # a message or an enum; the pool determines which by the name
                field.type_name = f".{PACKAGE}.{type_name}"
    return file


class ContainerdCri:
    """containerd's CRI on a unix socket. Requests and responses are dicts in protobuf's JSON form."""

    def __init__(self, socket: str) -> None:
        self._pool = descriptor_pool.DescriptorPool()
        self._pool.Add(file_descriptor(Path(__file__).with_name("cri.proto").read_text(encoding="utf-8")))
        backoffs = {"min": 50, "initial": 50, "max": 500}
        options = [(f"grpc.{name}_reconnect_backoff_ms", backoff) for name, backoff in backoffs.items()]
        self._channel = grpc.insecure_channel(f"unix:{socket}", options=options)

    def call(self, method: str, request: dict[str, Any], timeout: float) -> dict[str, Any]:
        """Call a CRI method.

        Args:
            method: name of the rpc, e.g. ListContainers.
            request: its request in protobuf's JSON form.
            timeout: seconds.

        Returns:
            The response in protobuf's JSON form, fields without a value included, as crictl prints it.

        Raises:
            RuntimeCallError: the runtime refused, did not answer in time or cannot be reached.
        """
        request_class, response_class = (
            message_factory.GetMessageClass(self._pool.FindMessageTypeByName(f"{PACKAGE}.{method}{suffix}"))
            for suffix in ("Request", "Response")
        )
        service = "ImageService" if "Image" in method else "RuntimeService"
        path = f"/{PACKAGE}.{service}/{method}"
        send = self._channel.unary_unary(path, request_class.SerializeToString, response_class.FromString)
        try:
            response = send(json_format.ParseDict(request, request_class()), timeout=timeout)
        except grpc.RpcError as error:
            code = "".join(part.capitalize() for part in error.code().name.split("_"))
            raise RuntimeCallError(code, error.details() or "") from None
        return json_format.MessageToDict(response, always_print_fields_with_no_presence=True)
