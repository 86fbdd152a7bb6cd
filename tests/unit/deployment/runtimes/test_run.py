"""A program of an image runs beside the Pods."""

from __future__ import annotations

import shlex

import pytest

from nornir_etcd.deployment.runtimes import runtime


@pytest.mark.parametrize("name", ["containerd", "docker"])
def test_a_program_of_an_image_gets_its_arguments_unchanged(name: str) -> None:
    words = ["etcdutl", "snapshot", "restore", "/a b/$(reboot).db"]
    command = shlex.split(runtime(name).run("registry/etcd:1", "tool", ["/var/lib/etcd"], *words))
    assert command[-3:] == words[1:]
    assert words[0] in command or f"--entrypoint={words[0]}" in command
    assert "--rm" in command
    assert any("/var/lib/etcd" in word for word in command)


@pytest.mark.parametrize("name", ["containerd", "docker"])
def test_an_isolated_program_is_not_in_the_network_of_the_host(name: str) -> None:
    command = runtime(name).run("registry/etcd:1", "tool", [], "etcd", isolated=True)
    assert "--net-host" not in command
    assert "--network=host" not in command
    assert "tool" in shlex.split(runtime(name).kill("tool"))
