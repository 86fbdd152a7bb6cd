from __future__ import annotations

from pathlib import Path

import pytest
from google.protobuf import descriptor_pool, json_format, message_factory

from nornir_etcd.lab.host.containerd_cri import ContainerdCri, file_descriptor
from nornir_etcd.lab.host.cri_client import RuntimeCallError


def test_messages_carry_numbers_maps_and_enums() -> None:
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file_descriptor())
    container = message_factory.GetMessageClass(pool.FindMessageTypeByName("runtime.v1.Container"))
    data = {"id": "a", "state": "CONTAINER_EXITED", "labels": {"k": "v"}, "metadata": {"name": "etcd", "attempt": 3}}
    packed = json_format.ParseDict(data, container()).SerializeToString()
    # id 1, metadata 3 {name 1, attempt 2}, state 6, labels 8 {key 1, value 2}
    assert packed == b"\n\x01a\x1a\x08\n\x04etcd\x10\x03\x30\x02\x42\x06\n\x01k\x12\x01v"


def test_a_runtime_that_is_not_there_is_unavailable(tmp_path: Path) -> None:
    with pytest.raises(RuntimeCallError, match="code = Unavailable"):
        ContainerdCri(str(tmp_path / "nosuch.sock")).call("Version", {}, timeout=5)
