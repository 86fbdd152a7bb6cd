"""What a container has under another path is looked for where the host has it."""

from __future__ import annotations

import re
import shlex
from datetime import UTC, datetime
from typing import TYPE_CHECKING, cast

from nornir_etcd.adoption.host_facts import POD, UNIT, EtcdProcess, FactRows, HostFacts
from nornir_etcd.adoption.reading import Credentials, read_credentials, read_host
from nornir_etcd.deployment.files.unit import join_parts
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.leaf import client_request, issue

if TYPE_CHECKING:
    from collections.abc import Mapping

    from nornir_etcd.adoption.session import Sessions

LISTEN = "--listen-client-urls=https://10.0.0.1:2379"
MANIFEST = f"""
kind: Pod
spec:
  containers:
  - name: etcd
    command: [etcd, --name=etcd1, "{LISTEN}", --data-dir=/var/lib/etcd, --cert-file=/tls/server.crt]
    volumeMounts: [{{name: data, mountPath: /var/lib/etcd}}, {{name: tls, mountPath: /tls}}]
  volumes: [{{name: data, hostPath: {{path: /data/etcd}}}}, {{name: tls, hostPath: {{path: /etc/tls}}}}]
"""
SCRIPT = "#!/bin/bash\ndocker run -v /data/etcd:/var/lib/etcd:rw -v /etc/tls:/tls quay.io/coreos/etcd:v3.5.21 etcd $@\n"


class Files:
    """A host with an etcd in a container, and files."""

    def __init__(self, command: str, texts: Mapping[str, str], *mounts: str) -> None:
        self.mounts = mounts
        self.command = command
        self.texts = texts
        self.listed: list[str] = []

    def run(self, _name: str, script: str, _purpose: str) -> FactRows:
        function, *arguments = shlex.split(script.splitlines()[-1])
        if function == "describe":
            shown = ["process 7", "program etcd", *(f"word {word}" for word in self.command.split())]
            shown += [f"config {line}" for line in self.texts.get("/etc/tls/etcd.yml", "").splitlines()]
            shown += ["own 1 1 0:50 / / rw - overlay overlay rw", *self.mounts]
            there = {path: text.encode() for path, text in self.texts.items() if re.match("/etc/(kube|systemd)", path)}
            services = {UNIT: join_parts(self.texts).encode()} if UNIT in self.texts else {}
            return {"process": {"7": "\n".join(shown).encode()}, "text": there, "service": services}
        if function == "show":
            return {"text": {path: self.texts[path].encode() for path in arguments}}
        self.listed += arguments
        return {}


def seen(host: Files) -> tuple[str, str, list[str]]:
    flags = read_host(cast("Sessions", host), "node-1").flags
    return flags["data-dir"], flags["cert-file"], host.listed


def test_a_static_pods_files_are_found_through_its_volumes() -> None:
    command = f"etcd --name=etcd1 {LISTEN} --data-dir=/var/lib/etcd --cert-file=/tls/server.crt"
    assert seen(Files(command, {POD: MANIFEST})) == ("/data/etcd", "/etc/tls/server.crt", ["/etc/tls"])


def test_the_files_of_a_container_of_docker_are_found_through_its_script() -> None:
    command = f"etcd --name=etcd1 {LISTEN} --data-dir=/var/lib/etcd --cert-file=/tls/server.crt"
    texts = {UNIT: "[Service]\nExecStart=/opt/bin/etcd\n", "/opt/bin/etcd": SCRIPT}
    assert seen(Files(command, texts)) == ("/data/etcd", "/etc/tls/server.crt", ["/etc/tls"])


def test_the_files_of_any_other_container_are_found_through_its_mounts() -> None:
    command = f"etcd --name=etcd1 {LISTEN} --data-dir=/var/lib/etcd --cert-file=/tls/server.crt"
    own = ("own 2 1 8:2 /etcd /var/lib/etcd rw - ext4 /dev/sda2 rw", "own 3 1 8:1 /etc/tls /tls ro - ext4 /dev/sda1 rw")
    of_host = ("host 4 1 8:1 / / rw - ext4 /dev/sda1 rw", "host 5 1 8:2 / /data rw - ext4 /dev/sda2 rw")
    assert seen(Files(command, {}, *own, *of_host)) == ("/data/etcd", "/etc/tls/server.crt", ["/etc/tls"])


def test_certificates_and_keys_are_copied_without_what_surrounds_them() -> None:
    now = datetime.now(UTC)
    authority = make_authority("etcd", now=now)
    leaf = issue(authority, client_request("admin"), now=now)
    key = "\ufeffBag Attributes\n" + leaf.key_pem.decode().replace("\n", "\r\n")
    flags = {"trusted-ca-file": "/tls/ca.pem", "cert-file": "/tls/server.pem", "listen-client-urls": ":2379"}
    host = HostFacts(
        "node-1",
        frozenset(),
        processes=(EtcdProcess(flags),),
        certificates={
            "/tls/ca.pem": b"\xef\xbb\xbfThe CA\n" + authority.pem,
            "/tls/admin.pem": b"Certificate:\n    Data:\n" + leaf.certificate_pem + leaf.key_pem,
        },
        keys=frozenset({"/tls/admin-key.pem"}),
    )
    sessions = cast("Sessions", Files("", {"/tls/admin-key.pem": key}))
    assert read_credentials(sessions, "node-1", host) == Credentials(authority.pem, leaf, "node-1:/tls/admin.pem")


def test_paths_in_a_configuration_file_are_found_too() -> None:
    own = "listen-client-urls: https://10.0.0.1:2379\ndata-dir: /var/lib/etcd\n"
    own += "client-transport-security: {cert-file: /tls/server.crt}\n"
    texts = {POD: re.sub("command: .*", "command: [etcd, --config-file=/tls/etcd.yml]", MANIFEST)}
    host = Files("etcd --config-file=/tls/etcd.yml", texts | {"/etc/tls/etcd.yml": own})
    assert seen(host) == ("/data/etcd", "/etc/tls/server.crt", ["/etc/tls"])
