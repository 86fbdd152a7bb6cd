"""Which passwords a host is sent, in an inventory that also has network devices."""

import pytest
import yaml

from nornir_etcd import load_workspace
from nornir_etcd.cli import prompts
from nornir_etcd.cli.handlers.inventory import ask_sudo_password
from nornir_etcd.exceptions import AuthenticationFailed
from nornir_etcd.ssh import passwords, session, sudo
from nornir_etcd.ssh.options import merged_options
from tests.mentions import Mentions

VARIABLE = {"data": {"etcd_sudo_password_env": "TEST_SUDO_PASSWORD"}}
ASKED = b"asked\nsudo: a password is required\n"


def extras(**values):
    return {"connection_options": {"netmiko": {"extras": values}}}


SWITCHES = extras(secret="enable", password="login", passphrase="phrase", conn_timeout=7)  # noqa: S106 - of the test
OWN = extras(secret="own")  # noqa: S106 - as above
KEY = extras(allow_agent=True)


@pytest.fixture(autouse=True)
def _nothing_typed():
    yield
    passwords.prompted_sudo_password.clear()


@pytest.fixture
def load(tmp_path):
    def load(*, host=None, group=None, defaults=SWITCHES, site=None):
        files = {
            "config": {"inventory": {"options": {"defaults_file": "all.yaml"}}, "logging": {"enabled": False}},
            "hosts": {"node-1": {"groups": ["site", "etcd"], **(host or {})}, "switch-1": {"groups": ["site"]}},
            "groups": {"etcd": group or {}, "site": site or {}},
            "all": defaults,
        }
        for name, content in files.items():
            (tmp_path / f"{name}.yaml").write_text(yaml.safe_dump(content))
        return load_workspace(tmp_path)

    return load


def sent(nr):
    merged = merged_options(nr.inventory.hosts["node-1"]).extras
    return merged.get("secret"), merged.get("password")


@pytest.mark.parametrize(
    ("levels", "expected"),
    [
        ({}, ("enable", "login")),
        ({"group": KEY}, (None, None)),
        ({"group": extras()}, (None, None)),
        ({"host": KEY}, (None, None)),
        ({"group": OWN}, ("own", None)),
        ({"host": OWN, "group": KEY}, ("own", None)),
        ({"host": KEY, "group": OWN}, (None, None)),
        ({"site": KEY, "group": OWN}, (None, None)),
    ],
)
def test_a_host_is_only_sent_the_passwords_of_its_nearest_extras(load, levels, expected):
    assert sent(load(**levels)) == expected


def test_the_other_extras_are_merged(load):
    merged = merged_options(load(group=KEY).inventory.hosts["node-1"]).extras
    assert merged == {"allow_agent": True, "conn_timeout": 7, "passphrase": "phrase"}


def test_nornirs_own_lookup_changes_nothing(load):
    nr = load(site={"connection_options": {"netmiko": {"port": 22}}}, group=OWN)
    nr.inventory.hosts["switch-1"].get_connection_parameters("netmiko")
    assert sent(nr) == ("own", None)


@pytest.mark.parametrize("group", [{}, KEY, OWN])
def test_the_environment_variable_wins_even_if_it_is_not_set(load, monkeypatch, group):
    nr = load(group=group | VARIABLE)
    assert sent(nr)[0] is None
    monkeypatch.setenv("TEST_SUDO_PASSWORD", "exported")
    assert sent(nr)[0] == "exported"


@pytest.mark.parametrize("group", [{}, KEY, OWN, OWN | VARIABLE])
def test_a_typed_password_wins_and_no_other_device_gets_it(load, monkeypatch, group):
    nr = load(group=group)
    monkeypatch.setenv("TEST_SUDO_PASSWORD", "exported")
    monkeypatch.setattr(prompts, "ask", lambda *_, **__: "typed")
    ask_sudo_password()
    assert sent(nr)[0] == "typed"
    assert nr.inventory.hosts["switch-1"].get_connection_parameters("netmiko").extras["secret"] == "enable"  # noqa: S105 - of the test


@pytest.mark.parametrize(
    ("levels", "source", "target"),
    [
        ({"group": KEY}, "the defaults in all.yaml", "the group etcd in groups.yaml"),
        ({"host": KEY, "group": OWN}, "the group etcd in groups.yaml", "the host in hosts.yaml"),
    ],
)
def test_sudos_refusal_names_the_line_to_move(load, levels, source, target):
    nr = load(**levels)
    withheld = passwords.withheld_remedy(nr.inventory.hosts["node-1"], nr.config, "secret")
    error = sudo.read_probe("eve", ASKED, None, None, withheld)
    assert str(error) == Mentions(f"netmiko.extras.secret of {source}", f"extras of {target}", without=["enable"])
    assert str(sudo.read_probe("eve", ASKED, None, "SUDO", withheld)) == Mentions("SUDO", without=["extras"])


@pytest.mark.parametrize("levels", [{}, {"group": OWN}, {"group": extras(secret="")}, {"defaults": {}}])
def test_no_line_is_named_if_none_was_withheld(load, levels):
    nr = load(**levels)
    assert not passwords.withheld_remedy(nr.inventory.hosts["node-1"], nr.config, "secret")


def test_a_failed_login_names_the_line_to_move(load, monkeypatch):
    def refuse(*_):
        raise AuthenticationFailed("authentication failed", remedy="authorize the key")

    nr = load(group=KEY)
    monkeypatch.setattr(session, "open_session", refuse)
    with pytest.raises(AuthenticationFailed) as raised:
        session.connect(nr.inventory.hosts["node-1"], nr.config)
    assert str(raised.value) == Mentions("extras.password of the defaults in all.yaml", "authorize the key")
