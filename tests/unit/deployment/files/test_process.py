"""A running etcd is read from its arguments, its environment and the file that they name."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files.arguments import parse_flags
from nornir_etcd.deployment.files.pod import Mount, to_host_path
from nornir_etcd.deployment.files.process import HOST_MOUNTS, process_flags, process_mounts
from nornir_etcd.model.host_paths import with_host_paths


def test_flags_have_one_dash_or_two_and_their_value_in_one_word_or_two() -> None:
    words = ["-name", "a", "--auto-tls", "--cors=", "-initial-cluster=a=http://a:1", "--max-wals", "1", "--max-wals=2"]
    expected = {"name": "a", "auto-tls": "", "cors": "", "initial-cluster": "a=http://a:1", "max-wals": "2"}
    assert parse_flags(words, ()) == expected


def test_only_the_variables_that_etcd_reads_are_flags() -> None:
    """With a flag `version`, the process would count as one that only prints it."""
    others = ["ETCD_VERSION=3.5.9", "ETCD_UNSUPPORTED_ARCH=arm", "ETCD_name=c", "ETCDCTL_API=3", "ETCD_=x", "HOME=/"]
    assert parse_flags((), ["ETCD_NAME=a", "ETCD_NAME=b=1", *others]) == {"name": "b=1"}


@pytest.mark.parametrize(
    ("words", "variables"),
    [
        (["--config-file", "etcd.yml"], []),
        (["-config-file=./etcd.yml", "--name=flag"], ["ETCD_CONFIG_FILE=/other.yml"]),
        (["--max-wals=1"], ["ETCD_CONFIG_FILE=/srv/etcd.yml", "ETCD_DATA_DIR=/variable"]),
    ],
)
def test_beside_a_configuration_file_nothing_else_counts(words: list[str], variables: list[str]) -> None:
    flags = process_flags(words, variables, "name: m1\ndata-dir:\n", "/srv")
    assert flags == {"name": "m1", "data-dir": "/srv/m1.etcd", "config-file": "/srv/etcd.yml"}


def test_a_broken_configuration_file_is_named() -> None:
    with pytest.raises(ValueError, match=r"^/etc/etcd\.yml: etcd's configuration is not valid"):
        process_flags(["--config-file=/etc/etcd.yml"], [], "name: [", "/")


def test_paths_are_below_the_working_directory_if_that_is_known() -> None:
    assert process_flags([], ["ETCD_DATA_DIR="], "", "/") == {"data-dir": "/default.etcd"}
    words = ["--data-dir=data/", "--cert-file=../tls/a.crt"]
    assert process_flags(words, [], "", "/srv/etcd") == {"data-dir": "/srv/etcd/data", "cert-file": "/srv/tls/a.crt"}
    assert process_flags(["--name=a"], [], "", "") == {"name": "a"}


def test_the_mounts_of_a_container_lead_to_the_hosts_folders() -> None:
    own = [
        "1 0 0:50 / / rw - overlay overlay rw",
        r"2 1 8:1 /etc/my\040tls /tls ro - ext4 /dev/sda1 rw",
        "3 1 8:2 /etcd /data rw - ext4 /dev/sda2 rw",
        "4 1 0:60 / /tmp rw - tmpfs tmpfs rw",
    ]
    host = ["1 0 8:1 / / rw", "2 1 8:2 / /srv rw", "3 1 8:2 /etc /other rw", "4 1 0:50 / /run/root rw"]
    mounts = process_mounts(own, host)
    assert mounts == (Mount("/", ""), Mount("/tls", "/etc/my tls"), Mount("/data", "/srv/etcd"), Mount("/tmp", ""))  # noqa: S108
    assert to_host_path(mounts, "/data/member") == "/srv/etcd/member"
    assert process_mounts([], host) == HOST_MOUNTS


def test_an_empty_flag_names_no_file_even_if_the_whole_host_is_mounted() -> None:
    flags = {"trusted-ca-file": "", "cert-file": "/tls/etcd.pem"}
    assert with_host_paths(flags, HOST_MOUNTS) == flags


_LINES = st.lists(st.lists(st.sampled_from(["8:1", "/", "/a", r"/\777", "net:[1]", "."]), max_size=6).map(" ".join))


@given(_LINES, _LINES)
def test_any_lines_of_mounts_are_read(own: list[str], host: list[str]) -> None:
    assert 1 <= len(process_mounts(own, host)) <= max(len(own), 1)
