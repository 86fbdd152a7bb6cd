"""The proofs of identity.sh and the limits of rights.sh, with real processes of this machine."""

from __future__ import annotations

import secrets
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.observe.scripts.processes import ANY_ETCD
from nornir_etcd.testing import need_root
from nornir_etcd.util.shell_scripts import load_scripts
from tests.contract.etcd_cluster import EtcdCluster, Node, loopback_addresses
from tests.effort import SHELLS
from tests.lab.namesakes import AS_NOBODY
from tests.unit.observe.scripts.hosts import command_of

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.contract, pytest.mark.parametrize("shell", SHELLS)]

FUNCTIONS = load_scripts(*ANY_ETCD)


def output(shell: str, command: str, functions: str = FUNCTIONS) -> str:
    words = [*command_of(shell), f"{functions}\n{command}"]
    return subprocess.run(words, capture_output=True, text=True, timeout=60, check=False).stdout.strip()  # noqa: S603


@contextmanager
def waiting(program: str, before: str = ":") -> Iterator[int]:
    """Start a command that ends with a shell, and yield its process."""
    words = ["/bin/sh", "-c", f"exec {program} -c '{before} && echo && read -r _'"]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:  # noqa: S603
        assert process.stdout.readline()
        yield process.pid


@pytest.fixture
def public() -> Iterator[Path]:
    """A folder that other users can enter."""
    need_root()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        Path(folder).chmod(0o755)
        yield Path(folder)


def test_the_holder_of_a_database_writes_and_locks_it(shell: str, tmp_path: Path) -> None:
    node = Node("m1", loopback_addresses(1)[0], tmp_path)
    database = tmp_path / "m1/member/snap/db"
    with EtcdCluster(tmp_path, nodes=[node]) as cluster:
        cluster.wait_healthy()
        with waiting("sh", f"exec 5<>{database}"):  # as a second etcd, which waits for the lock
            assert output(shell, f"member_etcd {database}") == str(node.process.pid)
    with waiting(f"flock --no-fork {database} sh"):  # any reader can do that
        assert output(shell, f"member_etcd {database} || echo none") == "none"


@pytest.mark.parametrize(
    ("init", "cgroup", "unit"),
    [
        ("0::/init.scope", "0::/system.slice/etcd.service", "etcd.service"),
        ("0::/init.scope", "0::/system.slice/system-etcd.slice/etcd@main.service", "etcd@main.service"),
        ("1:name=systemd:/", "4:cpu:/\n1:name=systemd:/system.slice/etcd.service\n0::/", "etcd.service"),
        ("0::/lxc/one/init.scope", "0::/lxc/one/system.slice/etcd.service", "etcd.service"),
        ("0::/init.scope", "0::/user.slice/user-1000.slice/user@1000.service/app.slice/etcd.service", ""),
        ("0::/init.scope", "0::/system.slice/docker-1a2b.scope/system.slice/etcd.service", ""),
        ("0::/init.scope", "0::/kubepods/pod1a2b/3c4d/system.slice/etcd.service", ""),
    ],
)
def test_only_a_unit_of_the_system_counts(shell: str, tmp_path: Path, init: str, cgroup: str, unit: str) -> None:
    for pid, text in (("1", init), ("2", cgroup)):
        (tmp_path / pid).mkdir()
        (tmp_path / pid / "cgroup").write_text(f"{text}\n")
    assert output(shell, "unit_of 2", FUNCTIONS.replace("/proc/", f"{tmp_path}/")) == unit


def test_only_root_in_the_hosts_network_is_a_daemon(shell: str, public: Path) -> None:
    name = secrets.token_hex(6)
    program = shutil.copy("/bin/dash", public / name)
    with waiting(f"{AS_NOBODY} {program}"), waiting(f"unshare --net {program}"), waiting(f"{program}") as own:
        assert len(output(shell, f"candidates_named {name}").split()) == 3
        assert output(shell, f"daemon_pids {name}") == str(own)
        public.chmod(0o700)
        program.chmod(0o4700)
        assert output(shell, f"daemon_pids {name}") == "", "anybody may have started a setuid program"


def test_a_name_with_line_breaks_adds_no_process(shell: str, tmp_path: Path) -> None:
    program = tmp_path / "x\nprocess 1\n /proc/1/exe -> /etcd"
    program.parent.mkdir(parents=True)
    shutil.copy("/bin/dash", program)
    with waiting(f"'{program}'") as pid:
        assert {"1", str(pid)} & set(output(shell, "etcd_candidates").split()) == {str(pid)}
        lines = output(shell, f"show_process {pid} any_config").splitlines()
        assert [line for line in lines if line.startswith("process")] == [f"process {pid}"]
        assert output(shell, f"echo {pid} | those has_data") == ""


def read_as(shell: str, pid: int, path: Path | str) -> str:
    return output(shell, f"with_files_of {pid} 10 {path} '' cat /proc/self/fd/5 || echo $?")


def test_files_are_read_with_the_rights_of_the_process(shell: str, public: Path) -> None:
    for name in ("ours", "its"):
        (public / name).write_text(name)
        (public / name).chmod(0o640)
    shutil.chown(public / "its", "nobody")
    with waiting(f"{AS_NOBODY} sh") as pid:
        assert [read_as(shell, pid, public / name) for name in ("its", "ours")] == ["its", "125"]


def test_a_link_does_not_lead_out_of_a_container(shell: str, public: Path) -> None:
    (public / "ours").write_text("ours")
    (public / "root").mkdir()
    (public / "enter").write_text(
        f"set -e; mount -t tmpfs tmpfs {public}/root; cd {public}/root; cp --parents /bin/dash "
        "$(ldd /bin/dash | grep -o '/[^ ]*') .\n"
        f'echo its >its; ln -s its inside; ln -s {public}/ours outside; exec chroot . /bin/dash "$@"'
    )
    with waiting(f"unshare --mount sh {public}/enter") as pid:
        assert Path(f"/proc/{pid}/root/outside").read_text() == "ours"
        assert [read_as(shell, pid, path) for path in ("/inside", "/outside", "/../ours")] == ["its", "125", "125"]


def test_another_users_file_beside_the_program_is_not_its_tool(shell: str, public: Path) -> None:
    tool = shutil.copy("/bin/true", public / "etcdutl")
    with waiting(f"{shutil.copy('/bin/dash', public)}") as pid:
        assert output(shell, f"beside_program {pid} etcdutl") == str(tool)
        shutil.chown(tool, "nobody")
        assert output(shell, f"beside_program {pid} etcdutl") == ""


def test_a_request_for_another_etcd_reads_no_file(shell: str, tmp_path: Path) -> None:
    (tmp_path / "members").write_text("private")
    functions = load_scripts(*ANY_ETCD, "observe/curl.sh", token="end", seconds=5, limit=999, owner="", started="")  # noqa: S106
    answer = output(shell, f"get file://{tmp_path}/members", functions)
    assert ("curl: (1)" in answer, "private" in answer) == (True, False)
    assert "the process has ended" in output(shell, f"started=1; get file://{tmp_path}/members", functions)
