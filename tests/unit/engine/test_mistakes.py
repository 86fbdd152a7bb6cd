"""A mistake on the controller is one line, whatever the number of hosts, and none of them is blamed."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host

from nornir_etcd.engine.mistakes import check_access, common_refusal
from nornir_etcd.exceptions import AuthenticationFailed, HostKeyUnknown, InventoryError
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def workspace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The working directory, with keys and with files that are no keys."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "known_hosts").touch()
    (tmp_path / "nonsense").write_text("nonsense\n")
    (tmp_path / "damaged").write_text("host ssh-rsa A\n")
    for name, passphrase in (("key", ""), ("encrypted", "secret")):
        command = ["ssh-keygen", "-q", "-t", "ed25519", "-N", passphrase, "-f", str(tmp_path / name)]
        subprocess.run(command, check=True, timeout=20)  # noqa: S603 - ssh-keygen
    return tmp_path


def told(*extras: dict[str, Any], ssh: bool = True) -> tuple[str, ...]:
    """Return the problems of hosts with these SSH options."""
    hosts = {
        Host(
            f"master-{number}", connection_options={"netmiko": ConnectionOptions(extras={"key_file": "key"} | own)}
        ): None
        for number, own in enumerate(extras, 1)
    }
    try:
        check_access(hosts, Config(), ssh=ssh)
    except InventoryError as error:
        return error.problems
    return ()


@pytest.mark.costly
@pytest.mark.parametrize(
    ("extras", "problem"),
    [
        (
            {"alt_key_file": "nowhere"},
            Mentions("connection_options.netmiko.extras.alt_key_file nowhere does not exist; "),
        ),
        ({"key_file": "nowhere"}, Mentions("key file nowhere", "no such file")),
        ({"key_file": "nonsense"}, Mentions("key file nonsense", "no private key")),
        ({"key_file": "encrypted"}, Mentions("key file encrypted", "is encrypted")),
        ({"key_fiel": "x"}, Mentions("connection_options.netmiko.extras.key_fiel", "did you mean")),
        ({"ssh_config_file": "nowhere"}, Mentions("nowhere: ssh refuses it: ")),
        ({"ssh_config_file": "nonsense"}, Mentions("nonsense: ssh refuses it: ")),
    ],
)
@pytest.mark.usefixtures("workspace")
def test_a_mistake_of_all_hosts_is_one_line(extras: dict[str, Any], problem: Mentions) -> None:
    (line,) = told(extras, extras, extras)
    assert line.startswith("all hosts: ")
    assert line == problem


@pytest.mark.costly
@pytest.mark.usefixtures("workspace")
def test_a_damaged_line_in_known_hosts_stops_nothing() -> None:
    assert told({"alt_key_file": "damaged"}, {"alt_key_file": "damaged"}) == ()


@pytest.mark.costly
@pytest.mark.usefixtures("workspace")
def test_all_mistakes_are_reported_at_once_with_their_hosts() -> None:
    first, second = told(*2 * [{"key_file": "nowhere"}], {"alt_key_file": "nothing"})
    assert first.startswith("master-3: connection_options.netmiko.extras.alt_key_file nothing does not exist")
    assert second == Mentions("master-1 and master-2:", "key file nowhere")


@pytest.mark.costly
@pytest.mark.usefixtures("workspace")
def test_what_the_run_does_not_use_is_no_mistake() -> None:
    assert told({"key_file": "nowhere"}, ssh=False) == ()
    passphrase = {"key_file": "encrypted", "passphrase": "secret", "alt_key_file": "known_hosts"}
    assert told(passphrase) == ()


@pytest.mark.costly
def test_a_missing_client_certificate_is_reported_unless_deploy_makes_it(tmp_path: Path) -> None:
    (tmp_path / "config.yaml").write_text("logging: {enabled: false}\n")
    hosts = {"master-1": {"hostname": "127.0.0.1", "port": 1, "groups": ["etcd"]}}
    (tmp_path / "hosts.yaml").write_text(yaml.safe_dump(hosts))
    files = {"cacert": "certs/example/ca.pem", "cert": "client.pem", "key": "client.pem"}
    groups = {"etcd": {"data": {"deploy_name": "example"}, "connection_options": {"etcd": {"extras": files}}}}
    (tmp_path / "groups.yaml").write_text(yaml.safe_dump(groups))
    done = run(PROGRAM, "verify", "--no-ssh", cwd=tmp_path)
    (line,) = done.err.splitlines()
    assert line == Mentions("error: master-1", "client.pem", "No such file")
    assert (done.code, done.out) == (2, "")


def test_a_refusal_is_the_operators_mistake_only_if_it_is_every_hosts() -> None:
    names = ("master-1", "master-2", "master-3")
    wrong = {name: AuthenticationFailed("no login", host=name, expected="a key", found=f"{name}") for name in names}
    unknown = {name: HostKeyUnknown("unknown host key", host=name, expected=f"a key of {name}") for name in names}
    assert common_refusal(wrong, names) == Mentions("all hosts:", "no login", "a key", "found master-1")
    assert common_refusal(unknown, names).startswith("all hosts: unknown host keys; ")
    assert "`nornir-etcd hosts trust`" in common_refusal(unknown, names)
    assert common_refusal({"master-1": wrong["master-1"]}, names) == ""
    assert common_refusal(wrong | {"master-3": unknown["master-3"]}, names) == ""
    assert common_refusal(wrong | {"master-3": AuthenticationFailed("no sudo")}, names) == ""
    assert common_refusal({}, ()) == ""
