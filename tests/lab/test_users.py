"""With any user, login shell and route: deploys end the same, and refusals have their own errors."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import CommandTimeout, ConnectionLost
from nornir_etcd.ssh.push import WriteFile, push_items
from nornir_etcd.ssh.run import run_script
from tests.lab.users import HOME, NODES, PASSWORD, SHELLS, USER, Users
from tests.lab.workspace import ETCDCTL, MANIFEST
from tests.mentions import Mentions
from tests.unit.cli.terminal import Terminal

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab


def healthy(run: Run) -> bool:
    return [member["healthy"] for member in run.cluster["members"]] == [True, True, True]


def owners(lab: Lab, node: str) -> set[str]:
    found = "find /etc/kubernetes /var/lib/etcd -maxdepth 3 -printf '%U:%G %M\\n' | sort -u"
    rows = [line.split() for line in lab.run(node, found).stdout.splitlines()]
    assert not [mode for _, mode in rows if mode[0] != "l" and (mode[5] == "w" or mode[8] == "w")], rows
    return {owner for owner, _ in rows}


def test_users_of_any_shell_deploy_by_sudo_and_leave_what_root_would(users: Users) -> None:
    for node, shell in SHELLS.items():
        users.add(node, shell=shell)
    users.inventory()
    assert healthy(users.workspace.deploy())
    for node in NODES:
        assert owners(users.lab, node) == {"0:0"}
        assert users.lab.run(node, f"stat -c %a {MANIFEST}").stdout == "600\n"
    assert users.lab.run("node-1", f"{ETCDCTL} member list -w table").stdout.count("started") == 3
    assert users.workspace.deploy().cluster["outcome"] == "unchanged"


def test_sudo_with_a_password_deploys_and_never_reveals_the_password(
    users: Users, monkeypatch: pytest.MonkeyPatch
) -> None:
    for node in NODES:
        users.add(node, sudo="ALL")
    users.lab.run("node-3", "echo 'Defaults !use_pty, timestamp_timeout=5' >>/etc/sudoers.d/lab")
    by_variable = {"secret": None, "data": {"etcd_sudo_password_env": "LAB_SUDO_PASSWORD"}}
    users.inventory({"node-1": by_variable}, secret=PASSWORD)
    refused = users.workspace.deploy(code=3)
    assert " ".join(refused.cluster["refusals"]) == Mentions("password", "variable LAB_SUDO_PASSWORD")
    monkeypatch.setenv("LAB_SUDO_PASSWORD", PASSWORD)
    run = users.workspace.deploy("-v")
    assert healthy(run)
    assert PASSWORD not in users.told(run)
    for node in NODES:
        assert owners(users.lab, node) == {"0:0"}
        # A host also shows this machine's files, of which /tmp may have many, with these very tests.
        since = "-type f -newer /etc/hostname -not -path '*/tests/*' -not -path '*/pytest-of-*'"
        find = f"find /var/log /etc/kubernetes /tmp {since} -exec grep -lF 'NOT SHOWN' {{}} +"
        logged = users.lab.run(node, f"{find} || true").stdout
        assert logged == ""
    assert users.workspace.deploy().cluster["outcome"] == "unchanged"


def test_sudo_is_never_sent_the_enable_password_of_the_switches(users: Users, monkeypatch: pytest.MonkeyPatch) -> None:
    for node in NODES:
        users.add(node, sudo="ALL")

    def add_switches(secret: str, **extras: object) -> None:
        users.inventory(**extras)  # type: ignore[arg-type]  # none of them is `hosts`
        defaults = {"connection_options": {"netmiko": {"extras": {"secret": secret}}}}
        (users.workspace.directory / "defaults.yaml").write_text(json.dumps(defaults))

    add_switches(PASSWORD)  # sudo would accept it, so the refusal shows that it was not sent.
    (line,) = users.workspace.deploy("--dry-run", code=2).err.splitlines()
    assert line == Mentions("all hosts: sudo", "extras.secret of the defaults in", "defaults.yaml", "hosts.yaml")
    add_switches("ENABLE-NOT-SHOWN", data={"etcd_sudo_password_env": "LAB_SUDO_PASSWORD"})
    monkeypatch.setenv("LAB_SUDO_PASSWORD", PASSWORD)
    users.workspace.deploy("--dry-run")


def test_a_password_asked_for_on_the_terminal_is_every_hosts(users: Users) -> None:
    for node in NODES:
        users.add(node, sudo="ALL")
    users.inventory()
    directory = users.workspace.directory
    told = []
    for command in ("deploy --output report.json", "backup create", "backup check --rehearse"):
        terminal = Terminal(directory, *command.split(), "-K")
        terminal.read_until(b"Password for sudo")
        os.write(terminal.controller, f"{PASSWORD}\n".encode())
        assert terminal.ended() == 0, terminal.shown.decode()
        terminal.close()
        told.append(terminal.shown.decode())
    told += [(directory / "nornir.log").read_text(), (directory / "report.json").read_text()]
    assert not [text for text in told if PASSWORD in text]
    assert Mentions("password", "none") in users.workspace.deploy(code=2).err.splitlines()  # it was kept nowhere


def test_a_password_that_every_host_refuses_is_one_line_and_one_attempt(users: Users) -> None:
    for node in NODES:
        users.add(node, sudo="ALL")
    users.inventory(secret="WRONG-NOT-SHOWN")  # noqa: S106 - of the test
    run = users.workspace.deploy(code=2)
    (line,) = run.err.splitlines()
    assert line == Mentions("error: all hosts:", "sudo refused", "password", "operator-1")
    assert "1 incorrect password attempt" in line
    users.inventory()
    (line,) = users.workspace.verify(code=2).err.splitlines()
    assert line == Mentions("error: all hosts:", "sudo", "password", "none")


def test_each_reason_why_a_user_cannot_become_root_has_its_own_error(users: Users) -> None:
    for node in NODES:
        users.add(node, sudo="ALL")
    users.lab.run("node-3", "echo >/etc/sudoers.d/lab")
    users.inventory({"node-2": {"secret": ""}, "node-1": {"secret": "WRONG-NOT-SHOWN"}}, secret=PASSWORD)
    run = users.workspace.deploy(code=3)
    first, second, third = run.cluster["refusals"]
    assert first == Mentions("node-1:", "sudo refused", "operator-1")
    assert "1 incorrect password attempt" in first
    assert second == Mentions("node-2:", "sudo", "password", "none")
    assert "--ask-sudo-password" in second
    assert third == Mentions("node-3:", "operator-1", "not in sudoers")
    assert "NOT-SHOWN" not in users.told(run)

    users.lab.run("node-1", "echo 'Defaults requiretty' >>/etc/sudoers.d/lab")
    users.lab.run("node-2", f"echo '{USER} ALL=(ALL) NOPASSWD: /bin/ls' >/etc/sudoers.d/lab")
    users.lab.run("node-3", f"echo '{USER} ALL=(ALL) ALL' >/etc/sudoers.d/lab; chage -E 0 {USER}")
    users.inventory(secret=PASSWORD)
    first, second, third = users.workspace.deploy(code=3).cluster["refusals"]
    assert first.startswith("node-1: sudo requires a terminal: ")
    assert second == Mentions("node-2:", "not allow", "operator-1", "sh")
    assert "authentication failed" in third or "locked or expired" in third  # sshd itself may refuse the account

    users.lab.run("node-1", "mount --bind /dev/null /usr/bin/sudo")
    try:
        (gone,) = users.workspace.deploy("--hosts", "node-1", code=3).cluster["refusals"][:1]
    finally:
        users.lab.run("node-1", "umount /usr/bin/sudo")
    assert gone == Mentions("node-1:", "sudo", "PATH", "operator-1")


def test_a_busybox_userland_with_a_noisy_login_and_a_foreign_locale_is_enough(users: Users) -> None:
    busybox = shutil.which("busybox")
    if busybox is None:
        pytest.skip("not installed: busybox; .ci/packages lab installs it")
    rc = "export PATH=/opt/busybox:$PATH LANG=de_DE.UTF-8 LC_ALL=tr_TR.UTF-8; umask 0; echo noise; echo noise >&2"
    make = f"mkdir -p /opt/busybox && {busybox} --install -s /opt/busybox && rm -f /opt/busybox/ip && echo '{rc}'"
    for node in NODES:
        users.lab.run(node, f"{make} >/root/.bashrc")
    try:
        users.workspace.inventory()
        assert healthy(users.workspace.deploy())
        assert users.workspace.deploy().cluster["outcome"] == "unchanged"
        assert owners(users.lab, "node-1") == {"0:0"}
    finally:
        for node in NODES:
            users.lab.run(node, "rm -rf /opt/busybox; : >/root/.bashrc")


def test_a_password_a_passphrase_and_an_agent_open_sessions(
    users: Users, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for node in NODES:
        users.add(node, sudo="ALL")
    started = "/usr/sbin/sshd -f /etc/ssh/lab_sshd_config -o PasswordAuthentication=yes -o PidFile=/run/second.pid"
    users.lab.run("node-1", f"{started} -p 2222 -o Banner=/etc/issue")
    known = users.lab.known_hosts.read_text()
    address = users.lab.nodes[0].address
    line = next(line for line in known.splitlines() if line.startswith(f"{address},")).split(" ", 1)[1]
    (tmp_path / "known").write_text(f"{known}[{address}]:2222 {line}\n")
    locked = tmp_path / "locked"
    shutil.copy(users.key, locked)
    change = ["ssh-keygen", "-q", "-p", "-N", "pass phrase", "-f", str(locked)]
    subprocess.run(change, check=True, timeout=20)  # noqa: S603 - ssh-keygen
    socket = tmp_path / "agent"
    agent = subprocess.Popen(["ssh-agent", "-D", "-a", str(socket)], stdout=subprocess.DEVNULL)  # noqa: S603, S607
    try:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(socket))
        add = ["/bin/sh", "-c", 'for i in 1 2 3 4 5 6 7 8 9; do ssh-add -q "$0" && exit; sleep 0.3; done', users.key]
        subprocess.run(add, capture_output=True, check=True, timeout=20)  # noqa: S603 - the agent may not listen yet
        assert subprocess.run(["ssh-add", "-l"], capture_output=True, check=True, timeout=20).stdout  # noqa: S607
        no_key = {"use_keys": False, "key_file": None}
        users.inventory(
            {
                "node-1": {**no_key, "password": PASSWORD, "port": 2222},
                "node-2": {"key_file": str(locked), "passphrase": "pass phrase"},
                "node-3": {**no_key, "allow_agent": True},
            },
            secret=PASSWORD,
            alt_key_file=str(tmp_path / "known"),
        )
        run = users.workspace.deploy()
        assert healthy(run)
        assert PASSWORD not in users.told(run)
    finally:
        agent.terminate()
        agent.wait(10)
        users.lab.run("node-1", "kill $(cat /run/second.pid)")


def test_a_jump_host_carries_trust_and_a_deploy(users: Users, tmp_path: Path) -> None:
    for node in NODES:
        users.add(node)
        users.lab.run(node, ": >/var/log/sshd.log")
    jump = users.lab.nodes[0].address
    config = tmp_path / "ssh_config"
    config.write_text(
        f"Host {jump}\n  User {USER}\n  IdentityFile {users.key}\n  IdentitiesOnly yes\n"
        f"  UserKnownHostsFile {users.lab.known_hosts}\n"
        f"Host {users.lab.nodes[1].address} {users.lab.nodes[2].address}\n  ProxyJump {jump}\n"
    )
    users.inventory(ssh_config_file=str(config), alt_key_file="known_hosts")
    assert "`nornir-etcd hosts trust`" in users.workspace.deploy(code=2).err
    trusted = users.workspace.finish(users.workspace.start("hosts", "trust", "--yes"))
    assert trusted.code == 0, trusted.err
    assert trusted.out.count("ssh-ed25519") == 3
    assert healthy(users.workspace.deploy())
    for node in NODES[1:]:
        came = users.lab.run(node, f"grep 'Accepted publickey for {USER}' /var/log/sshd.log").stdout
        assert {line.split(" from ")[1].split()[0] for line in came.splitlines()} == {jump}


def test_a_deadline_ends_what_sudo_runs_and_streams_stay_binary(users: Users, by_sudo: tuple[Host, Config]) -> None:
    host, config = by_sudo
    content = bytes(range(256)) * 4000
    done = run_script(
        host, config, "id -u >&2; cat; exit 5", payload=content, deadline=20, purpose="a test", check=False
    )
    assert (done.exit_status, done.stderr, done.stdout == content) == (5, b"0\n", True)
    with pytest.raises(CommandTimeout):
        run_script(host, config, "sleep 4321 & sleep 4322", deadline=5, purpose="a test")
    assert users.lab.run("node-1", "pgrep -f 'sleep 432[12]$' || true").stdout == ""
    logged = users.lab.run("node-1", "grep -c 'Accepted publickey for operator-1' /var/log/sshd.log").stdout
    assert run_script(host, config, "echo on", deadline=20, purpose="a test").stdout == b"on\n"
    again = users.lab.run("node-1", "grep -c 'Accepted publickey for operator-1' /var/log/sshd.log").stdout
    assert logged == again


def test_a_push_by_sudo_whose_session_breaks_changes_nothing(users: Users, by_sudo: tuple[Host, Config]) -> None:
    host, config = by_sudo
    users.lab.run("node-1", "mkdir -m 700 /etc/kubernetes/pushed; echo old >/etc/kubernetes/pushed/a")
    folder = "/etc/kubernetes/pushed"
    strike = f"until [ -e {folder}/.nornir-etcd-*-2 ]; do sleep 0.02; done; pkill -KILL -f 'sshd: {USER}'"
    items = [WriteFile(f"{folder}/a", b"new", 0o600), WriteFile(f"{folder}/b", bytes(64_000_000), 0o600)]
    with ThreadPoolExecutor(1) as pool:
        breaker = pool.submit(users.lab.run, "node-1", strike, check=False)
        with pytest.raises(ConnectionLost):
            push_items(host, config, items, deadline=60)
        breaker.result()
    left = "for i in $(seq 200); do ls -A /etc/kubernetes/pushed | grep -q nornir || break; sleep 0.05; done"
    assert users.lab.run("node-1", f"{left}; ls -A {folder}; cat {folder}/a").stdout == "a\nold\n"


def test_a_slow_sudo_makes_verify_slow_but_not_wrong(users: Users) -> None:
    """As with a directory service that does not answer at once."""
    slow = "/usr/local/bin/sudo"
    calls = f"{HOME}/calls"
    for node in NODES:
        users.add(node)
        wrapper = f'#!/bin/sh\necho >>{calls}\nsleep 3\nexec {shutil.which("sudo")} "$@"\n'
        users.lab.run(node, f"cat >{slow} <<'END'\n{wrapper}END\nchmod 755 {slow}")
    users.inventory()
    try:
        found = {(one["code"], one["severity"]) for one in users.workspace.run("verify").cluster["findings"]}
        assert {one for one in found if one[0] in {"host.sudo", "host.clock"}} == {
            ("host.sudo", "advice"),
            ("host.clock", "ok"),
        }
        assert users.lab.run("node-1", f"wc -l <{calls}").stdout.strip() == "2"
    finally:
        for node in NODES:
            users.lab.run(node, f"rm {slow}")
