"""A client for containerd's CRI. Its messages are declared at run time, from cri.txtpb in this folder."""

from pathlib import Path
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format

from nornir_etcd.lab.host.cri_client import RuntimeCallError

PACKAGE = "runtime.v1"


def file_descriptor() -> descriptor_pb2.FileDescriptorProto:
    """Return the declarations of the CRI's messages."""
    text = Path(__file__).with_name("cri.txtpb").read_text(encoding="utf-8")
    return text_format.Parse(text, descriptor_pb2.FileDescriptorProto())


class ContainerdCri:
    """containerd's CRI on a unix socket. Requests and responses are dicts in protobuf's JSON form."""

    def __init__(self, socket: str) -> None:
        self._pool = descriptor_pool.DescriptorPool()
        self._pool.Add(file_descriptor())
        backoffs = {"min": 50, "initial": 50, "max": 500}
        options = [(f"grpc.{name}_reconnect_backoff_ms", backoff) for name, backoff in backoffs.items()]
        self._channel = grpc.insecure_channel(f"unix:{socket}", options=options)

    def call(self, method: str, request: dict[str, Any], timeout: float) -> dict[str, Any]:
        """Call a CRI method.

        Args:
            method: the name of the RPC, such as ListContainers.
            request: its request in protobuf's JSON form.
            timeout: the time limit in seconds.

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
