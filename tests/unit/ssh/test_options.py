"""How a host's SSH options come about, and which are refused."""

from __future__ import annotations

import datetime as dt
from pathlib import Path
from typing import Any

import pytest
from nornir.core.inventory import ConnectionOptions, Defaults, Group, Host, ParentGroups

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.ssh.known_hosts import USER_KNOWN_HOSTS, HostKeyCheck
from nornir_etcd.ssh.options import build_host_key_check, check_options, merged_options, resolve_options
from tests.mentions import Mentions


def options(**values: Any) -> dict[str, ConnectionOptions]:
    return {"netmiko": ConnectionOptions(**values)}


def test_extras_are_merged_key_by_key_and_the_nearest_wins() -> None:
    defaults = Defaults(connection_options=options(extras={"ssh_strict": True, "conn_timeout": 1, "keepalive": 1}))
    parent = Group("parent", connection_options=options(extras={"conn_timeout": 2, "use_keys": True}, port=2222))
    near = Group("near", groups=ParentGroups([parent]), connection_options=options(extras={"key_file": "near"}))
    far = Group("far", connection_options=options(extras={"conn_timeout": 3, "keepalive": 3}, port=2223))
    host = Host(
        "node-1",
        groups=ParentGroups([near, far]),
        defaults=defaults,
        connection_options=options(extras={"key_file": "own"}),
    )
    merged = merged_options(host)
    assert merged.extras == {
        "ssh_strict": True,
        "conn_timeout": 2,
        "keepalive": 3,
        "use_keys": True,
        "key_file": "own",
    }
    assert merged.port == 2222
    assert host.connection_options["netmiko"].extras == {"key_file": "own"}


def test_what_the_options_leave_open_comes_from_the_host() -> None:
    group = Group("etcd", username="admin", platform="linux", connection_options=options(username="root"))
    host = Host("node-1", hostname="10.0.0.1", password="x", groups=ParentGroups([group]), defaults=Defaults(port=22))  # noqa: S106
    merged = merged_options(host)
    assert (merged.hostname, merged.port, merged.username, merged.password) == ("10.0.0.1", 22, "root", "x")
    assert (merged.platform, merged.extras) == ("linux", {})


def test_a_host_without_an_address_is_reached_by_its_name() -> None:
    assert merged_options(Host("node-1", defaults=Defaults())).hostname == "node-1"


@pytest.mark.parametrize(
    ("platform", "extras", "problem"),
    [
        ("ios", {}, Mentions("platform", "'ios'", "'linux'")),
        (None, {"device_type": "cisco_ios"}, Mentions("device_type", "'cisco_ios'", "'linux'")),
        (None, {"key_fiel": "x"}, Mentions("key_fiel", "key_file")),
        (None, {"ssh_strict": "no"}, Mentions("ssh_strict", "'no'", "true or false")),
        (None, {"alt_key_file": "/nowhere"}, Mentions("alt_key_file /nowhere does not exist")),
        (None, {"alt_host_keys": True}, Mentions("alt_host_keys is set without alt_key_file")),
        (None, {"use_keys": True}, Mentions("use_keys is set without key_file")),
        (None, {"secret": 4321}, Mentions("secret", "quotes")),
        (None, {"passphrase": [1]}, Mentions("passphrase", "quotes")),
        (None, {"conn_timeout": "soon"}, Mentions("extras.conn_timeout", "'soon'", "number")),
        (None, {"allow_agent": "never"}, Mentions("extras.allow_agent", "'never'", "true or false")),
        (None, {"username": 1000}, Mentions("extras.username", "quotes")),
    ],
)
def test_a_wrong_option_is_named_with_its_value(
    platform: str | None, extras: dict[str, Any], problem: Mentions
) -> None:
    with pytest.raises(InventoryError) as caught:
        check_options("node-1", ConnectionOptions("10.0.0.1", platform=platform, extras=extras))
    (found,) = caught.value.problems
    assert found.startswith("node-1: ")
    assert found == problem


def test_a_time_may_have_a_unit() -> None:
    extras = {"conn_timeout": "1.5s", "timeout": "2m", "keepalive": "30 s", "global_delay_factor": "5s"}
    merged = merged_options(Host("node-1", connection_options=options(extras=extras)))
    assert merged.extras == {"conn_timeout": 1.5, "timeout": 120, "keepalive": 30, "global_delay_factor": "5s"}


def test_yes_no_and_numbers_in_quotes_have_the_type_of_their_option(tmp_path: Path) -> None:
    given = {
        "conn_timeout": "20",
        "banner_timeout": "2.5",
        "allow_agent": "no",
        "use_keys": "Yes",
        "key_file": tmp_path,
    }
    for extras in (given, given | {"auth_timeout": None, "keepalive": None}):
        merged = merged_options(Host("node-1", port="2222", connection_options=options(extras=extras)))  # type: ignore[arg-type]
        destination, found = resolve_options("node-1", merged, None)
        assert destination.port == 2222
        assert (found["conn_timeout"], found["banner_timeout"]) == (20, 2.5)
        assert (found["allow_agent"], found["use_keys"]) == (False, True)
        assert "keepalive" not in found  # so netmiko's default applies


@pytest.mark.parametrize("value", [1000, 0o17, 1.5, dt.date(2026, 1, 2), True])
def test_a_user_or_password_that_yaml_does_not_read_as_text_is_named_and_not_shown(value: object) -> None:
    """Its text is lost: `0123` has become 123."""
    host = Host("node-1", hostname="10.0.0.1", username=value, password=value, port="ssh")  # type: ignore[arg-type]
    with pytest.raises(InventoryError) as caught:
        check_options("node-1", merged_options(host))
    assert caught.value.problems == (
        Mentions("node-1: username", "quotes"),
        Mentions("node-1: password", "quotes", without=[str(value)]),
        Mentions("node-1: port", "'ssh'", "number"),
    )


def test_plain_options_have_no_problems(tmp_path: Path) -> None:
    extras = {"use_keys": True, "key_file": "~/.ssh/id", "alt_key_file": str(tmp_path / "known_hosts"), "secret": "x"}
    (tmp_path / "known_hosts").touch()
    check_options("node-1", ConnectionOptions("10.0.0.1", platform="linux", extras=extras))


@pytest.mark.parametrize("extras", [{}, {"ssh_strict": None}, {"ssh_strict": True}, {"ssh_strict": 0}])
def test_host_keys_are_checked_unless_switched_off_explicitly(extras: dict[str, Any]) -> None:
    assert build_host_key_check(extras) == HostKeyCheck(USER_KNOWN_HOSTS.expanduser(), is_strict=True)
    assert build_host_key_check({"ssh_strict": False}) == HostKeyCheck(None, is_strict=False)


def test_a_known_hosts_file_of_its_own_is_the_only_one_read() -> None:
    expected = HostKeyCheck(Path("/etc/known"), is_strict=True, adds_keys=True)
    assert build_host_key_check({"alt_key_file": "/etc/known"}) == expected
