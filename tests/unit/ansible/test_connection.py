"""Ansible's connection variables."""

from __future__ import annotations

from typing import Any

import pytest

from nornir_etcd.ansible.connection import environment_variable, read_connection
from tests.mentions import Mentions


def test_each_variable_becomes_what_our_sessions_go_by() -> None:
    found = read_connection(
        {
            "ansible_host": "192.0.2.1",
            "ansible_port": "2222",
            "ansible_user": "ops",
            "ansible_password": "hunter2",
            "ansible_ssh_private_key_file": "~/.ssh/key",
            "ansible_ssh_private_key_passphrase": "hunter3",
            "ansible_become": True,
            "ansible_become_method": "sudo",
            "ansible_become_user": "root",
            "ansible_become_password": "hunter4",
            "ansible_ssh_common_args": "-J bastion",
            "ansible_python_interpreter": "/usr/bin/python3",
        }
    )
    assert (found.hostname, found.port, found.username, found.password) == ("192.0.2.1", 2222, "ops", "hunter2")
    assert found.extras == {"use_keys": True, "key_file": "~/.ssh/key", "passphrase": "hunter3", "secret": "hunter4"}
    assert found.proxy == "ssh -W '[%h]:%p' bastion"
    assert (found.faults, found.notes) == ([], [])
    assert "hunter" not in repr(found)


def test_of_several_names_for_one_thing_the_last_one_of_ansible_holds() -> None:
    found = read_connection(
        {"ansible_host": "a", "ansible_ssh_host": "b", "ansible_sudo_pass": "x", "ansible_become_pass": "y"}
    )
    assert (found.hostname, found.extras["secret"]) == ("b", "x")


def test_without_a_key_and_a_password_the_agent_is_asked() -> None:
    assert read_connection({}).extras == {"allow_agent": True}
    assert "allow_agent" not in read_connection({"ansible_password": "x"}).extras
    assert "allow_agent" not in read_connection({"ansible_ssh_extra_args": "-i key"}).extras


@pytest.mark.parametrize(
    ("variables", "fault"),
    [
        ({"ansible_connection": "local"}, Mentions("ssh", "'local'")),
        ({"ansible_port": "ssh"}, Mentions("1 to 65535", "'ssh'")),
        ({"ansible_port": 70000}, Mentions("1 to 65535", "70000")),
        ({"ansible_port": True}, Mentions("1 to 65535", "True")),
        ({"ansible_host": ["a"]}, Mentions("address", "['a']")),
        ({"ansible_host": "a b"}, Mentions("address", "'a b'")),
        ({"ansible_user": {"a": 1}}, Mentions("text", "quotes", without=["'a'"])),
        ({"ansible_ssh_common_args": ["-J", "b"]}, Mentions("ssh", "text", without=["-J"])),
    ],
)
def test_what_keeps_a_host_from_being_worked_on_is_a_fault(variables: dict[str, Any], fault: Mentions) -> None:
    (name,) = variables
    assert read_connection(variables).faults == [(name, fault)]


def test_what_is_not_taken_over_is_listed() -> None:
    left = read_connection(
        {
            "ansible_become": False,
            "ansible_become_method": "su",
            "ansible_become_user": "etcd",
            "ansible_become_flags": "-H",
            "ansible_host_key_checking": False,
            "ansible_ssh_private_key": "-----BEGIN",
            "ansible_python_interpreter": "auto",
        }
    ).notes
    assert left == [
        ("ansible_become", Mentions("ignored", "sudo")),
        ("ansible_become_method", "found 'su'; only sudo is supported"),
        ("ansible_become_user", "found 'etcd'; only root is supported"),
        ("ansible_become_flags", "it is not used here"),
        ("ansible_host_key_checking", Mentions("`nornir-etcd hosts trust`")),
        ("ansible_ssh_private_key", Mentions("not used", "ansible_private_key_file")),
    ]


@pytest.mark.parametrize(
    ("value", "name"),
    [
        ("{{ lookup('env', 'SUDO') }}", "SUDO"),
        ('{{lookup("ansible.builtin.env","SUDO_2")}}', "SUDO_2"),
        ("{{ lookup('file', 'x') }}", ""),
        ("x{{ lookup('env', 'SUDO') }}", ""),
        (3, ""),
    ],
)
def test_a_password_that_is_looked_up_in_the_environment_stays_there(value: object, name: str) -> None:
    assert environment_variable(value) == name
