"""The files that start etcd are replaced wherever they are, and what is in the way is known beforehand."""

from __future__ import annotations

import os
import subprocess
import tempfile
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.ssh.obstacles import write_failure_remedy
from nornir_etcd.ssh.push import RewriteFile, RunScript, build_script
from nornir_etcd.ssh.run import _build_stdin
from nornir_etcd.testing import cannot_run
from nornir_etcd.util.shell_scripts import load_scripts, shell_call
from tests.unit.folders import everything
from tests.unit.ssh.tokens import LATER, TOKEN

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.ssh.push import PushItem


def sh(script: str, payload: bytes = b"", *before: str) -> subprocess.CompletedProcess[bytes]:
    command = [*before, "sh", "-c", 'IFS= read -r boot; eval "$boot"']
    done = subprocess.run(command, input=_build_stdin(script, payload), capture_output=True, timeout=300, check=False)  # noqa: S603
    # Both begin with the line that marks the start of a script.
    done.stdout = done.stdout.partition(b"\n")[2]
    done.stderr = done.stderr.partition(b"\n")[2]
    return done


def push(*items: PushItem, token: str = TOKEN) -> str:
    """Return what a push has printed as its error."""
    done = sh(*build_script(items, token))
    assert bool(done.returncode) == bool(done.stderr), done.stderr
    return done.stderr.decode()


@pytest.fixture
def elsewhere(tmp_path: Path) -> Iterator[Path]:
    """A folder on another file system."""
    shared_memory = Path("/dev/shm")  # noqa: S108 - a folder of its own is made there
    if not os.access(shared_memory, os.W_OK) or shared_memory.stat().st_dev == tmp_path.stat().st_dev:
        pytest.skip("there is no second file system")
    with tempfile.TemporaryDirectory(dir=shared_memory) as folder:
        yield Path(folder)


def made(path: Path, content: bytes, mode: int) -> Path:
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(content)
    path.chmod(mode)
    return path


@pytest.mark.costly
def test_files_on_two_file_systems_keep_their_links_and_modes(tmp_path: Path, elsewhere: Path) -> None:
    (tmp_path / "env").symlink_to(made(elsewhere / "real env", b"old", 0o640))
    made(tmp_path / "unit", b"old", 0o600)
    paths = ("env", "unit.d/new.conf", "unit")
    assert not push(*(RewriteFile(f"{tmp_path}/{path}", path.encode(), 0o644) for path in paths))
    assert everything(elsewhere) == {"real env": (0o640, b"env")}
    assert everything(tmp_path) == {
        "env": f"{elsewhere}/real env",
        "unit": (0o600, b"unit"),
        "unit.d": 0o755,
        "unit.d/new.conf": (0o644, b"unit.d/new.conf"),
    }


@pytest.mark.costly
def test_a_push_that_was_killed_between_two_files_is_finished_by_the_next(tmp_path: Path, elsewhere: Path) -> None:
    first = RewriteFile(str(made(elsewhere / "env", b"old", 0o640)), b"new env", 0o644)
    second = RewriteFile(str(made(tmp_path / "unit", b"old", 0o644)), b"new unit", 0o644, renews=True)
    sh(*build_script([first, RunScript("kill -KILL $$"), second], TOKEN))
    assert (Path(first.path).read_bytes(), Path(second.path).read_bytes()) == (b"new env", b"old")
    written = Path(first.path).stat().st_ino
    assert not push(first, second, token=LATER)
    assert everything(tmp_path) == {"unit": (0o644, b"new unit")}
    assert Path(first.path).stat().st_ino == written


@pytest.mark.parametrize("is_link", [False, True])
def test_a_file_that_was_removed_comes_back_as_it_was(tmp_path: Path, is_link: bool) -> None:
    (tmp_path / "system").mkdir()
    unit = tmp_path / "system/unit"
    if is_link:
        made(tmp_path / "opt/unit", b"old", 0o640)
        (tmp_path / "kept").symlink_to("../opt/unit")
    else:
        made(tmp_path / "kept", b"old", 0o640)
    assert not push(RewriteFile(str(unit), b"new", 0o644, kept=f"{tmp_path}/kept"))
    assert (unit.is_symlink(), unit.stat().st_mode & 0o777, unit.read_bytes()) == (is_link, 0o640, b"new")


@pytest.mark.costly
def test_a_manifest_is_never_staged_in_the_kubelets_folder(tmp_path: Path, elsewhere: Path) -> None:
    watched = made(tmp_path / "manifests/etcd.yaml", b"old", 0o600).parent
    look = RunScript(f"ls -A {quote(str(watched))} >{quote(str(tmp_path / 'listed'))}")
    path = f"{watched}/etcd.yaml"
    assert not push(look, RewriteFile(path, b"new", 0o600, watched=str(watched), staging=str(tmp_path)))
    assert (tmp_path / "listed").read_text() == "etcd.yaml\n"
    apart = RewriteFile(path, b"newer", 0o600, watched=str(watched), staging=str(elsewhere))
    asked = sh(f"{load_scripts('ssh/obstacles.sh')}\n{apart.check_command}").stdout.decode()
    assert "is on another file system" in asked
    assert asked in push(apart)
    assert everything(watched) == {"etcd.yaml": (0o600, b"new")}


@pytest.mark.costly
@pytest.mark.parametrize(
    ("trouble", "cause", "remedy"),
    [
        ("mount -o remount,ro .", "read-only file system at ", "mount it for writing"),
        ("dd if=/dev/zero of=filler bs=4k count=64 2>/dev/null", "no space left at ", "delete files"),
        ("mount --bind env env", "is a mount point", "unmount"),
        ("rm env; mkdir env", "is not a regular file", "move it away"),
        ("chattr +i env", "env is immutable", "chattr"),
        ("chattr +a env", "env is append-only", "chattr"),
        ("chattr +i .", "is immutable", "chattr"),
    ],
)
def test_an_obstacle_is_found_beforehand_and_fails_a_push_before_its_first_rename(
    tmp_path: Path, trouble: str, cause: str, remedy: str
) -> None:
    """The file system is in a namespace of its own, and ends with the shell."""
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:  # noqa: S607
        cannot_run("it needs root to mount a file system")
    small = tmp_path / "small"
    small.mkdir()
    first = RewriteFile(str(made(tmp_path / "first", b"old", 0o644)), b"new", 0o644)
    second = RewriteFile(f"{small}/env", b"new", 0o644)
    script, payload = build_script([first, second], TOKEN)
    mount = f"{shell_call('mount', '-t', 'tmpfs', '-o', 'size=64k', 'small', str(small))} && cd {quote(str(small))}"
    questions = f"{load_scripts('ssh/obstacles.sh')}\n{first.check_command}\n{second.check_command}"
    prepare = f"{mount} || exit 9\necho old >env\n{trouble} || [ -f filler ] || exit 8"
    done = sh(f"{prepare}\n{questions}\n{script}", payload, "unshare", "--mount")
    if done.returncode == 8 and "chattr" in trouble:
        pytest.skip("needs chattr (Debian: e2fsprogs), and Linux 6.0 for attributes on tmpfs")
    (answer,) = done.stdout.decode().splitlines()
    assert answer.startswith(f"{second.path}: ")
    assert cause in answer
    assert cause in done.stderr.decode()
    assert remedy in write_failure_remedy(answer)
    assert everything(tmp_path) == {"first": (0o644, b"old"), "small": small.stat().st_mode & 0o7777}


def test_a_file_is_renamed_to_another_file_system_with_its_mode(tmp_path: Path, elsewhere: Path) -> None:
    made(tmp_path / "unit", b"unit", 0o640)
    (tmp_path / "link").symlink_to("../unit")
    calls = [shell_call("rename", f"{tmp_path}/{name}", f"{elsewhere}/{name}") for name in ("unit", "link")]
    assert sh("\n".join([load_scripts("ssh/failing.sh", "ssh/rename.sh", work="test"), *calls])).returncode == 0
    assert (everything(tmp_path), everything(elsewhere)) == ({}, {"link": "../unit", "unit": (0o640, b"unit")})
