"""The parsers for a host's etcd processes and for a member's connections."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd.metrics import connected_peers, server_id
from nornir_etcd.observe.scripts.processes import parse_processes
from nornir_etcd.unknown import Unknown
from tests.unit.observe.scripts.hosts import listing

URL = "https://192.0.2.11:2382"


@pytest.mark.parametrize(
    "text",
    [
        listing(f"--initial-advertise-peer-urls={URL}"),
        listing("-initial-advertise-peer-urls", URL, "--client-cert-auth"),
        listing("--peer-client-cert-auth", "--listen-peer-urls", URL),
        listing("--listen-peer-urls", URL, program="etcd-events (deleted)"),
        listing(more=f"variable ETCD_INITIAL_ADVERTISE_PEER_URLS={URL}\nvariable ETCD_PROXY=off\n"),
    ],
)
def test_a_flag_is_read_in_every_form(text: str) -> None:
    (process,) = parse_processes(text)
    assert (process.pid, process.peer_urls) == (41, [URL])


def test_files_are_those_that_the_process_sees() -> None:
    text = listing(
        "--cert-file=/pki/a.crt", "--key-file=a.key", more="directory /srv\nstarter events.service|enabled|yes\n"
    )
    (process,) = parse_processes(text)
    assert process.credentials("", "peer-") == [("/pki/a.crt", "/srv/a.key")]
    assert process.label == "events.service (pid 41)"


@pytest.mark.parametrize("words", [("gateway", "start"), ("grpc-proxy", "start"), ("--proxy", "on"), ("--version",)])
def test_a_proxy_is_no_member(words: tuple[str, ...]) -> None:
    assert parse_processes(listing(*words)) == []


def test_a_tool_is_no_member() -> None:
    assert parse_processes(listing("--peer-urls", URL, program="etcd-manager")) == []
    assert parse_processes(listing("restore", f"--initial-advertise-peer-urls={URL}", program="etcdutl")) == []


@pytest.mark.costly
@given(st.lists(st.text(max_size=30)))
def test_any_arguments_are_read(words: list[str]) -> None:
    assert [process.pid for process in parse_processes(listing(*words))] in ([41], [])


def test_a_member_is_connected_to_its_active_peers() -> None:
    body = (
        b'etcd_network_active_peers{Local="a1",Remote="b2"} 1\n'
        b'etcd_network_active_peers{Local="a1",Remote="c3"} 0\n'
        b'etcd_server_id{server_id="a1"} 1\n'
    )
    assert (connected_peers(body), server_id(body)) == ({0xB2}, 0xA1)
    assert (connected_peers(b""), server_id(b"")) == (Unknown("/metrics has no etcd_network_active_peers"), None)
