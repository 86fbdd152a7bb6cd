"""A path in a container is found on the host, through the container's mounts."""

from __future__ import annotations

import pytest
import yaml

from nornir_etcd.deployment.files.unit import join_parts
from nornir_etcd.model.host_paths import host_flags, mounts_of

UNIT = "/etc/systemd/system/etcd.service"
SCRIPT = "/usr/local/bin/etcd"


def pod(*mounts: dict[str, object], flags: tuple[str, ...] = ("--data-dir=/var/lib/etcd",)) -> str:
    """A static Pod with these mounts, each with its volume."""
    names = [f"volume-{number}" for number in range(len(mounts))]
    volumes = [{"name": name, **mount["volume"]} for name, mount in zip(names, mounts, strict=True)]  # type: ignore[dict-item]
    own = [{"name": name, **mount, "volume": None} for name, mount in zip(names, mounts, strict=True)]
    container = {"name": "etcd", "command": ["etcd", *flags], "volumeMounts": own}
    return yaml.safe_dump({"kind": "Pod", "spec": {"containers": [container], "volumes": volumes}})


def mount(path: str, host: str, **more: str) -> dict[str, object]:
    """A mount of a folder of the host; of an emptyDir, if there is none."""
    return {"mountPath": path, "volume": {"hostPath": {"path": host}} if host else {"emptyDir": {}}, **more}


@pytest.mark.parametrize(
    ("mounts", "data"),
    [
        ([mount("/var/lib/etcd", "/var/lib/etcd")], "/var/lib/etcd"),
        ([mount("/var/lib/etcd", "/data/etcd")], "/data/etcd"),
        ([mount("/var/lib/etcd/", "/data/etcd/")], "/data/etcd"),
        ([mount("/var/lib", "/data")], "/data/etcd"),
        ([mount("/", "/data")], "/data/var/lib/etcd"),
        ([mount("/var/lib/etcd", "/")], "/"),
        ([mount("/var/lib/etcd", "/data", subPath="prod/etcd")], "/data/prod/etcd"),
        ([mount("/var/lib", "/data"), mount("/var/lib/etcd", "/ssd/etcd")], "/ssd/etcd"),
        ([mount("/var/lib/etcd/member", "/data/etcd/member")], "/data/etcd"),
        ([mount("/var/lib/etcd/member", "/data/etcd")], ""),  # the folder member has another name there
        ([mount("/var/lib/etcd", "/data", subPathExpr="$(NODE)")], ""),
        ([mount("/var/lib/etcd", "")], ""),
        ([mount("/var/lib", "/var/lib"), mount("/var/lib/etcd", "")], ""),
        ([mount("/var/lib/etcd-events", "/data")], ""),
        ([], ""),
    ],
)
def test_the_data_directory_is_found_through_the_nearest_mount(mounts: list[dict[str, object]], data: str) -> None:
    found = host_flags(pod(*mounts))
    assert found["data-dir"] == data
    assert not data or "wal-dir" not in found


def test_a_log_outside_the_data_directory_is_found() -> None:
    data = mount("/var/lib/etcd", "/data/etcd")
    flags = ("--data-dir=/var/lib/etcd", "--wal-dir=/wal")
    assert host_flags(pod(data, mount("/wal", "/ssd/wal"), flags=flags))["wal-dir"] == "/ssd/wal"
    assert host_flags(pod(data, mount("/var/lib/etcd/member/wal", "/ssd/wal")))["wal-dir"] == "/ssd/wal"
    assert "wal-dir" not in host_flags(pod(data, mount("/wal", "/data/etcd/member/wal"), flags=flags))


def test_certificates_are_found_through_their_mounts() -> None:
    flags = ("--cert-file=/pki/server.crt", "--peer-trusted-ca-file=/pki/peer/ca.crt")
    found = host_flags(pod(mount("/pki", "/etc/etcd/pki"), mount("/pki/peer/ca.crt", "/srv/ca.pem"), flags=flags))
    assert found == {"cert-file": "/etc/etcd/pki/server.crt", "peer-trusted-ca-file": "/srv/ca.pem"}


@pytest.mark.parametrize(
    ("option", "data"),
    [
        ("-v /data/etcd:/var/lib/etcd:rw", "/data/etcd"),
        ('--volume="/data/etcd:/var/lib/etcd"', "/data/etcd"),
        ("--mount type=bind,source=/data/etcd,target=/var/lib/etcd", "/data/etcd"),
        ("-v etcd-data:/var/lib/etcd", ""),
    ],
)
def test_a_container_of_docker_has_the_volumes_of_its_script(option: str, data: str) -> None:
    script = (
        f"#!/bin/bash\n/usr/bin/docker run \\\n  --net=host \\\n  {option} \\\n  quay.io/coreos/etcd:v3.5.21 etcd\n"
    )
    unit = f"[Service]\nExecStart={SCRIPT} --data-dir=/var/lib/etcd\n"
    assert host_flags(join_parts({UNIT: unit, SCRIPT: script}))["data-dir"] == data
    assert [one.host_path for one in mounts_of(join_parts({UNIT: unit}))] == ["/"]
    assert host_flags(join_parts({UNIT: unit}))["data-dir"] == "/var/lib/etcd"
