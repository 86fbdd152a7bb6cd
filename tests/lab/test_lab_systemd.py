"""Hosts with a real systemd: units, journal and static Pods on the same host, and nothing of them on the machine."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.deployment.files import unit
from nornir_etcd.deployment.files.service import WRAPPERS
from nornir_etcd.testing import lab_for_tests
from nornir_etcd.util.shell_scripts import load_scripts
from tests.lab.lifecycle import index_of, start_pod, traces

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

UNIT = """\
[Unit]
After=network.target
[Service]
Type=notify
NotifyAccess=all
User=etcd
StateDirectory=probe
ExecStart=/usr/local/bin/probe
AmbientCapabilities=
CapabilityBoundingSet=
MemoryDenyWriteExecute=yes
NoNewPrivileges=yes
PrivateDevices=yes
PrivateTmp=yes
PrivateUsers=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectKernelTunables=yes
ProtectProc=invisible
ProtectSystem=strict
RestrictAddressFamilies=AF_INET AF_UNIX
SystemCallFilter=@system-service
[Install]
WantedBy=multi-user.target
"""
PROBE = """\
#!/bin/sh
id -un
grep ^CapBnd /proc/self/status
ls /tmp | wc -l
touch /var/lib/probe/x && echo state
touch /etc/x /usr/local/x /opt/x || echo strict
systemd-notify --ready
exec sleep infinity
"""
SHOWN = ["etcd", "CapBnd:\t0000000000000000", "0", "state", "strict"]
MAX_BOOT = 10  # seconds

ECHO = """\
#!/bin/sh
{ for word in "$0" "$@"; do printf '%s\\0' "$word"; done; echo =; cat /proc/$$/environ; } >/run/words
"""
HEAD = "[Service]\nType=oneshot\nEnvironmentFile=-/etc/etcd.env\nExecStart=/usr/local/bin/echo-words"
QUOTED = (
    r""" --a="x y" --b='x "y"' --c="a\"b" --d=a\x20b --e=\101\t --f=\q --g=x" y "z "--h=$$x" ${ETCD_A} $ETCD_B \\"""
)
ASSIGNED = r"""ETCD_A="a b" 'c'|ETCD_B=a "b" |ETCD_C='a\b' d\ e\  |;ETCD_D=1|ETCD_E="a\$b\"\n$"|ETCD_F=|"""
ASSIGNED += r"""ETCD_G = a#b|ETCD_H="a|b\|c"|"""
RESET = (
    "Environment=\nEnvironment=ETCD_C=3 'ETCD_D=a b'\nEnvironmentFile=\nExecStart=\nExecStart=/usr/local/bin/echo-words"
)
SERVICES = [  # the unit after HEAD, the file with its environment, and a drop-in
    (" --name m1 \\\n  # why \\\n ; or not\n  --data-dir=/var/lib/etcd\n", "ETCD_A=x,\\\ny=z\n", ""),
    (" --a=%n,%N,%p,%i,%j,%H,%l,%m,%t,%S,%E,%u,%U,%h --b=%%H --c=100%\n", "ETCD_A=%H\n", ""),
    (f"{QUOTED}\nEnvironment=ETCD_C=%%\n", "ETCD_A=1 2\nETCD_B=3 4\n", ""),
    ("\n", ASSIGNED.replace("|", "\n"), ""),
    (" --name x\nEnvironment=ETCD_A=1\n", "ETCD_B=1\n", f"[Service]\n{RESET}\n"),
]


@pytest.fixture(scope="module")
def machines() -> Iterator[Lab]:
    """A lab of two hosts with systemd."""
    with lab_for_tests("-systemd", hosts=2, systemd=True) as made:
        index = index_of(made)
        yield made
    assert traces(made.name, index) == []


def test_a_unit_is_confined_and_comes_back_beside_a_static_pod_until_the_host_is_wiped(machines: Lab) -> None:
    root = machines.root("node-1")
    (root / "usr/local/bin/probe").write_text(PROBE)
    (root / "etc/systemd/system/probe.service").write_text(UNIT)
    machines.run("node-1", "chmod 755 /usr/local/bin/probe; useradd --system etcd; touch /tmp/x")
    machines.run("node-1", "systemctl enable --now probe && systemctl restart probe")
    shown = machines.run("node-1", "journalctl -u probe -o cat --no-pager").stdout.splitlines()
    assert [line for line in shown if line in SHOWN] == SHOWN * 2
    start_pod(machines, "node-1")
    for place in (Path("/"), machines.root("node-2")):
        assert not (place / "usr/local/bin/probe").exists()
        assert not (place / "etc/systemd/system/probe.service").exists()

    machines.kill("node-1")
    started = time.monotonic()
    machines.start("node-1")
    assert time.monotonic() - started < MAX_BOOT
    assert machines.run("node-1", "systemctl is-active probe containerd kubelet").stdout == "active\n" * 3
    machines.run("node-1", "until crictl ps -q | grep -q .; do sleep 0.2; done", timeout=60)

    machines.run("node-1", "systemctl disable --now kubelet")
    machines.wipe("node-1")
    left = "systemctl cat probe; id etcd; ls /usr/local/bin/probe /var/lib/probe; crictl ps -aq; crictl pods -q"
    assert machines.run("node-1", left, check=False).stdout == ""


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_units_and_environments_are_read_as_systemd_reads_them(machines: Lab, newline: str) -> None:
    root = machines.root("node-2")
    path = "/etc/systemd/system/etcd@a-b.service"
    functions = load_scripts("observe/scripts/service.sh", limit=10**6, wrappers=" ".join(WRAPPERS))
    program = root / "usr/local/bin/echo-words"
    program.write_text(ECHO)
    program.chmod(0o755)
    (root / f"{path[1:]}.d").mkdir(exist_ok=True)
    for service, environment, drop_in in SERVICES:
        for name, text in ((path, HEAD + service), ("/etc/etcd.env", environment), (f"{path}.d/1.conf", drop_in)):
            (root / name[1:]).write_text(text, newline=newline)
        machines.run("node-2", "systemctl daemon-reload && systemctl start etcd@a-b")
        words, _, variables = (root / "run/words").read_bytes().decode().partition("=\n")
        machines.run("node-2", f"{functions}\nservice {path} >/run/shown")
        shown = (root / "run/shown").read_bytes().decode()
        assert [word.value for word in unit.command_words(shown)] == words.split("\0")[:-1]
        own = {one.value for one in unit.environment_variables(shown) if one.value.startswith("ETCD_")}
        assert own == {one for one in variables.split("\0") if one.startswith("ETCD_")}


OWN = "/etc/systemd/system/read-me@a.service"
SETS = "[Service]\nEnvironment=ETCD_{}\n".format
READS = "[Service]\nEnvironmentFile=-{}\n".format
DROP_IN = f"{OWN}.d/1.conf"
FILES = {
    "no section": {DROP_IN: "Environment=ETCD_A=1\nEnvironmentFile=/etc/e/a\nExecStart=\n", "/etc/e/a": "ETCD_B=1\n"},
    "other sections": {
        DROP_IN: "".join(
            SETS(f"{name}=1").replace("Service", name) for name in ("Install", "Service", "service", "Unit")
        )
    },
    "invalid header": {
        DROP_IN: SETS("A=1") + "[Service] # more\n" + SETS("B=1") + READS("/etc/e/a"),
        "/etc/e/a": "ETCD_C=1\n",
    },
    "byte order marks": {DROP_IN: "\ufeff" + READS("/etc/e/a"), "/etc/e/a": "\ufeffETCD_A=1\nETCD_B=1\n"},
    "continued": {
        DROP_IN: " [Service] \nX-A=\\\nEnvironment=ETCD_A=1\nX-B=\\\n[Unit]\n#\\\nEnvironment=ETCD_B=1\\\nETCD_C=1 \\"
    },
    "no assignments": {DROP_IN: SETS("A ETCD_B-C=1 ETCD_D=a\u00a0b")},
    "spaces": {
        f"{OWN}.d/1 copy.conf": READS("/etc/e/it's  a\tb "),
        "/etc/e/it's  a\tb": "### /etc/e is ours\nETCD_A=1\n",
    },
    "escaped space": {DROP_IN: READS("/etc/e/a\\ b"), "/etc/e/a b": "ETCD_A=1\n"},
    "quotes": {DROP_IN: READS('"/etc/e/a"') + READS("/etc/e/a /etc/e/a"), "/etc/e/a": "ETCD_A=1\n"},
    "patterns": {
        DROP_IN: READS("/etc/e/x y/b") + READS("/etc/e/x y/*"),
        "/etc/e/x y/a": "ETCD_A=1\n",
        "/etc/e/x y/b": "ETCD_A=2\n",
    },
    "specifiers": {DROP_IN: READS("%E/e/%p.%i.%j%%n"), "/etc/e/read-me.a.me%n": "ETCD_A=1\n"},
    "variables": {
        DROP_IN: READS("/etc/e/a"),
        "/etc/e/a": "# a\nexport A='\nETCD_A=1\n'\n#\\\nETCD_B=1\n \nETCD_C = a\\\nb\n",
    },
    "shared drop-ins": {
        "/run/systemd/system/service.d/read.conf": SETS("A=1"),
        "/run/systemd/system/read-.service.d/2.conf": SETS("B=1"),
        "/run/systemd/system/read-me@.service.d/3.conf": SETS("C=1"),
        "/run/systemd/system/read-me@.service.d/1.conf": SETS("D=1"),
        "/run/systemd/system/read.service.d/4.conf": SETS("E=1"),
        DROP_IN: "",
    },
}


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("case", FILES)
def test_the_same_files_and_lines_count_as_for_systemd(machines: Lab, case: str, newline: str) -> None:
    root = machines.root("node-2")
    prints = "[Service]\nType=oneshot\nStandardOutput=truncate:/run/words\nExecStart=/usr/bin/env -0\n"
    files = {OWN: f"[Unit]\nStartLimitBurst=0\n{prints}", **FILES[case]}
    for path, text in files.items():
        (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        (root / path[1:]).write_text(text, newline=newline)
    functions = load_scripts("observe/scripts/service.sh", limit=10**6, wrappers=" ".join(WRAPPERS))
    (root / "run/show").write_text(f"{functions}\nservice {OWN}")
    try:
        machines.run("node-2", "systemctl daemon-reload && systemctl start read-me@a")
        machines.run("node-2", 'for shell in dash bash "busybox sh"; do $shell /run/show >"/run/shown.$shell"; done')
    finally:
        for path in files:
            (root / path[1:]).unlink()
    (shown,) = {path.read_bytes().decode() for path in root.glob("run/shown.*")}
    real = (root / "run/words").read_bytes().decode().split("\0")
    read = {word.value.partition("=")[0]: word.value for word in unit.environment_variables(shown)}
    assert set(read.values()) == {variable for variable in real if variable.startswith("ETCD_")}
    assert unit.headings(shown) == [*dict.fromkeys(unit.systemd_files(shown)), "/usr/bin/env"]
