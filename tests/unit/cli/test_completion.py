"""Completion in real shells, as `--install-completion` installs it."""

from __future__ import annotations

import os
import pty
import re
import select
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

from nornir_etcd.cli.completion import EXIT_OFFER_FILES
from nornir_etcd.cli.main import COMPLETION_VARIABLE
from tests.unit.program import HEAVY_MODULES, PROGRAM, ROOT, run

SHELLS = ("bash", "zsh", "fish")
NOT_LOADED = sorted({*HEAVY_MODULES} - {"pydantic"})  # Typer reads values with pydantic
TYPED = [
    ("", "ver", "verify "),
    ("members", "ap", "apply "),
    ("lab", "stat", "status "),
    ("deploy", "--dry", "--dry-run "),
    ("lab up", "--inv", "--inventory "),
    ("verify --exit-style", "nag", "nagios "),
    ("verify", "--exit-style=nag", "nagios "),
    ("verify --min-severity", "w", "warning "),
    ("checks --format", "mark", "markdown "),
    ("verify --config", "my", "my-config.yaml "),
    ("verify", "--config=my", "my-config.yaml "),
    ("run", "my", "my-config.yaml "),
    ("run own.py --config", "my", "my-config.yaml "),
    ("report show", "my", "my-config.yaml "),
]
"""Words, what is typed after them before the Tab key, and what the command line then ends with."""


class Shell:
    """An interactive shell with a home of its own."""

    def __init__(self, name: str, home: Path) -> None:
        if not shutil.which(name):
            pytest.skip(f"no {name}")
        environment = {
            "HOME": str(home),
            "PATH": f"{Path(PROGRAM).parent}:{os.environ['PATH']}",
            "TERM": "xterm",
            "LANG": "C.UTF-8",
            "COLUMNS": "200",
        }
        self.controller, end = pty.openpty()
        self.process = subprocess.Popen(  # noqa: S603 - the shell under test
            ["setsid", "--ctty", name, "-i"],  # noqa: S607
            cwd=home,
            env=environment,
            stdin=end,
            stdout=end,
            stderr=end,
        )
        os.close(end)
        self.shown = ""

    def type(self, keys: str, until: str) -> None:
        """Type keys, and wait until the terminal shows a text."""
        self.shown = ""
        os.write(self.controller, keys.encode())
        deadline = time.monotonic() + 60
        while until not in self.shown:
            assert time.monotonic() < deadline, (keys, until, self.shown)
            if select.select([self.controller], [], [], 0.1)[0]:
                read = os.read(self.controller, 65536).decode(errors="replace")
                self.shown = re.sub(r"\x1b(\[[?\d;]*[a-zA-Z]|\([A-Z]|\][^\x07]*\x07|=|>)", "", self.shown + read)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.controller)


@pytest.fixture
def home(tmp_path: Path) -> Path:
    """A home whose configuration files do not end with a line break, and hold bytes that are no text."""
    for name in (".bashrc", ".zshrc"):
        (tmp_path / name).write_bytes(b"PS1='ready: '  # \xff")
    (tmp_path / ".config/fish").mkdir(parents=True)
    (tmp_path / ".config/fish/config.fish").write_text("function fish_prompt; echo -n 'ready: '; end\n")
    (tmp_path / "my-config.yaml").touch()
    return tmp_path


def files(folder: Path) -> dict[str, bytes]:
    """Return the files that matter: no history, and nothing that fish keeps for itself."""
    names = (".bashrc", ".zshrc", ".local/share/nornir-etcd", ".config/fish/completions")
    found = [path for name in names for path in (folder / name, *(folder / name).glob("*")) if path.is_file()]
    return {str(path.relative_to(folder)): path.read_bytes() for path in found}


@pytest.mark.costly
@pytest.mark.parametrize("name", SHELLS)
def test_a_shell_completes_after_an_installation_and_a_second_one_changes_nothing(name: str, home: Path) -> None:
    before = files(home)
    after = []
    for _ in range(2):
        shell = Shell(name, home)
        try:
            shell.type("", "ready: ")
            shell.type("nornir-etcd --install-completion\r", f"{name} completes nornir-etcd from its next start")
        finally:
            shell.close()
        after.append(files(home))
    assert after[0] == after[1]
    assert all(after[0][path].startswith(content) for path, content in before.items())
    shell = Shell(name, home)
    try:
        shell.type("", "ready: ")
        for before_it, typed, completed in TYPED:
            shell.type(f"\x15nornir-etcd {before_it} {typed}\t", completed)
    finally:
        shell.close()


def offered(folder: Path, *words: str) -> tuple[int, list[str]]:
    """Return how the program answers a shell: the exit code, and the values."""
    done = run(PROGRAM, *words, cwd=folder, env={COMPLETION_VARIABLE: "1"})
    assert done.err == ""
    return done.code, [line.partition("\t")[0] for line in done.out.splitlines()]


@pytest.mark.costly
def test_every_command_is_offered(tmp_path: Path) -> None:
    listed = run(PROGRAM, "--help", cwd=tmp_path).out.partition("Start:")[2]
    code, values = offered(tmp_path, "")
    assert code == 0
    assert sorted(values) == sorted(line.split()[0] for line in listed.splitlines() if re.match("  [a-z]", line))


@pytest.mark.costly
@pytest.mark.parametrize(
    ("words", "answer"),
    [
        (("verify", "--config", ""), (EXIT_OFFER_FILES, [])),
        (("verify", "--set", ""), (0, [])),
        (("verify", "--exit-style", "=", "n"), (0, ["nagios"])),
        (("certs", "rotate-ca", "--clients-"), (0, ["--clients-trust-new", "--clients-use-new"])),
        (("lab", "s"), (0, ["status", "ssh"])),
    ],
)
def test_what_can_follow_is_offered(tmp_path: Path, words: tuple[str, ...], answer: tuple[int, list[str]]) -> None:
    assert offered(tmp_path, *words) == answer


@pytest.mark.costly
def test_hosts_are_offered_by_name_from_the_inventory(tmp_path: Path) -> None:
    assert offered(tmp_path, "verify", "--hosts", "") == (0, [])
    for name in ("config.yaml", "inventory"):
        (tmp_path / name).symlink_to(ROOT / name)
    assert offered(tmp_path, "verify", "--hosts", "") == (0, ["master-1", "master-2", "master-3"])
    assert offered(tmp_path, "verify", "--hosts", "master-1,m") == (0, ["master-1,master-2", "master-1,master-3"])
    elsewhere = ("--config", str(tmp_path / "config.yaml"))
    assert offered(ROOT / "tests", "hosts", "trust", *elsewhere, "--hosts", "master-3") == (0, ["master-3"])


@pytest.mark.costly
def test_hosts_of_a_file_saved_by_windows_are_offered(tmp_path: Path) -> None:
    config = "inventory: {options: {host_file: hosts.yaml}}\n"
    (tmp_path / "config.yaml").write_text(config, encoding="utf-16", newline="\r\n")
    (tmp_path / "hosts.yaml").write_text("node-1: {}\n", encoding="utf-8-sig", newline="\r\n")
    assert offered(tmp_path, "verify", "--hosts", "") == (0, ["node-1"])


@pytest.mark.costly
def test_a_shell_without_completion_and_a_file_that_cannot_be_written_are_one_line(tmp_path: Path) -> None:
    (tmp_path / ".bashrc").mkdir()
    done = run("bash", "-c", f"{PROGRAM} --install-completion; exit $?", cwd=tmp_path, env={"HOME": str(tmp_path)})
    assert done.code == 2
    assert re.fullmatch(r"error: completion: .+\.bashrc: Is a directory; add this line to it: \[ .+\n", done.err)


@pytest.mark.costly
def test_a_completion_loads_nothing_that_it_does_not_need(tmp_path: Path) -> None:
    code = (
        "import sys; from nornir_etcd.cli.main import main; sys.argv[1:] = ['verify', '--']\n"
        "try: main()\n"
        f"except SystemExit: print('loaded:', [name for name in {NOT_LOADED} if name in sys.modules])"
    )
    done = run(sys.executable, "-c", code, cwd=tmp_path, env={COMPLETION_VARIABLE: "1"})
    assert done.out.splitlines()[-1] == "loaded: []"
