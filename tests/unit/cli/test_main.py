"""The program as a user meets it: options, faults, exit codes."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from importlib.metadata import version
from typing import TYPE_CHECKING

import pytest

from tests.mentions import Mentions
from tests.unit.program import HEAVY_MODULES, PROGRAM, ROOT, RUNBOOKS, TIMEOUT, Done, full_device, run, start

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

CONFIG = """
inventory:
  plugin: SimpleInventory
  options: {host_file: hosts.yaml, group_file: groups.yaml}
logging: {log_file: nornir.log, loggers: [nornir, nornir_etcd]}
"""
HOSTS = """
node-1: {hostname: 192.0.2.11, groups: [etcd]}
node-2: {hostname: 192.0.2.12, groups: [etcd]}
node-3: {hostname: 192.0.2.13, groups: [etcd]}
bastion: {hostname: 192.0.2.1}
"""

CHANGES = (
    "grpc",
    "nornir_etcd.ansible",
    "nornir_etcd.apply.waves",
    "nornir_etcd.cli.handlers.hosts",
    "nornir_etcd.cli.handlers.images",
    "nornir_etcd.plan.planner",
)
"""What `verify` does without."""


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """A workspace with a good inventory, whose hosts nobody can reach."""
    for name, content in {"config.yaml": CONFIG, "hosts.yaml": HOSTS, "groups.yaml": "etcd: {}\n"}.items():
        (tmp_path / name).write_text(content, encoding="utf-8")
    return tmp_path


def one_host(workspace: Path, port: int) -> None:
    """Make the inventory one of a single member, whose SSH is at a port of this machine."""
    (workspace / "hosts.yaml").write_text(
        f"node-1: {{hostname: 127.0.0.1, port: {port}, username: root, password: x, groups: [etcd]}}\n",
        encoding="utf-8",
    )


def faults(done: Done) -> list[str]:
    """Return the faults that were told, where nothing else was."""
    assert done.code == 2, done
    assert done.out == ""
    assert "Traceback" not in done.err
    lines = done.err.splitlines()
    assert all(line.startswith("error: ") for line in lines), done.err
    return [line.removeprefix("error: ") for line in lines]


@contextlib.contextmanager
def listener(*, says: bytes | None) -> Iterator[int]:
    """Yield a port that accepts connections, says something or nothing, and closes them only if it has spoken."""
    accepted: list[socket.socket] = []
    with socket.create_server(("127.0.0.1", 0)) as server:

        def serve() -> None:
            with contextlib.suppress(OSError):
                while True:
                    accepted.append(server.accept()[0])
                    if says is not None:
                        accepted[-1].sendall(says)
                        accepted[-1].close()

        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield server.getsockname()[1]
        finally:
            server.shutdown(socket.SHUT_RDWR)
            thread.join(TIMEOUT)
            for connection in accepted:
                connection.close()


@pytest.fixture
def closed_port() -> Iterator[int]:
    """A port of this machine at which nothing listens; held, so that nothing comes to."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


BAD_FILES = {
    "empty hosts": ("hosts.yaml", b"", Mentions("the inventory has no hosts;", "hosts.yaml", "`groups: [etcd]`")),
    "broken hosts": ("hosts.yaml", b"node-1: [\n", Mentions("hosts.yaml: line 2, column 1: not valid YAML: ")),
    "binary hosts": (
        "hosts.yaml",
        bytes(range(256)),
        Mentions("hosts.yaml: line 2: expected UTF-8 text, found another encoding"),
    ),
    "unknown group": ("hosts.yaml", b"a: {groups: [no]}\n", Mentions("host a: groups:", "(etcd)")),
    "empty configuration": (
        "config.yaml",
        b"",
        Mentions("config.yaml:", "empty"),
    ),
    "unknown plugin": ("config.yaml", b"inventory: {plugin: No}\n", Mentions("config.yaml: Nornir cannot use it: ")),
    "unwritable log": (
        "config.yaml",
        CONFIG.replace("nornir.log", "missing/nornir.log").encode(),
        Mentions("config.yaml:", "Nornir", "No such file or directory"),
    ),
}
"""A selection: tests/unit/engine/test_nornir_config.py has them all."""


@pytest.mark.parametrize(("name", "content", "said"), BAD_FILES.values(), ids=BAD_FILES)
def test_a_bad_file_is_reported_with_the_faults_location(
    workspace: Path, name: str, content: bytes, said: Mentions
) -> None:
    (workspace / name).write_bytes(content)
    (told,) = faults(run(PROGRAM, "deploy", cwd=workspace))
    assert told == said


BAD_OPTIONS = {
    "missing configuration": (("--config", "no.yaml"), Mentions("no.yaml:", "not exist")),
    "folder as configuration": (("--config", "."), Mentions(".:", "configuration", "folder")),
    "unknown host": (("--hosts", "node-9"), Mentions("--hosts:", "node-9", "group etcd", "node-1")),
    "host of another group": (("--hosts", "node-1,bastion"), Mentions("--hosts:", "bastion", "group etcd")),
    "malformed variable": (("--set", "etcd_version"), Mentions("--set: expected KEY=VALUE, found 'etcd_version'")),
    "malformed filter": (("--filter", "=x"), Mentions("--filter: expected KEY=VALUE, found '=x'")),
    "nothing selected": (
        ("--filter", "deploy_name=no"),
        Mentions("no host", "group etcd"),
    ),
    "output in no folder": (
        ("--output", "no/report.json"),
        Mentions("--output:", "folder", "written"),
    ),
    "output to a folder": (("--output", "."), Mentions("--output:", "folder", "found .")),
}


@pytest.mark.costly
@pytest.mark.parametrize(("argv", "said"), BAD_OPTIONS.values(), ids=BAD_OPTIONS)
def test_a_bad_option_is_reported_in_one_line(workspace: Path, argv: tuple[str, ...], said: Mentions) -> None:
    (told,) = faults(run(PROGRAM, "deploy", *argv, cwd=workspace))
    assert told == said


@pytest.mark.parametrize(
    ("argv", "said"),
    [
        (("--to", "nonsense"), Mentions("--to:", "such as", "'nonsense'")),
        (("--pause",), Mentions("--pause:", "no terminal")),
    ],
)
def test_an_upgrade_that_makes_no_sense_is_reported_in_one_line(
    workspace: Path, argv: tuple[str, ...], said: Mentions
) -> None:
    assert faults(run(PROGRAM, "upgrade", *argv, cwd=workspace)) == [said]


def test_the_help_of_upgrade_names_what_it_alone_has(tmp_path: Path) -> None:
    told = run(PROGRAM, "upgrade", "--help", cwd=tmp_path)
    words = " ".join(told.out.split())
    assert (told.code, told.err) == (0, "")
    assert words == Mentions("Upgrade etcd", "quorum")
    assert words == Mentions("--to VERSION", "3.6.18-0", "etcd_version")
    assert words == Mentions("--pause", "confirmation")


@pytest.mark.costly
@pytest.mark.parametrize(
    ("argv", "words"),
    [
        (("--set", "etcd_vesion=3.5.16-0"), ("etcd_vesion", "etcd_version")),
        (("--set", "etcd_version=latest"), ("etcd_version", "latest")),
        (("--set", "etcd_data_dir=relative/path"), ("etcd_data_dir", "relative/path")),
        (("--set", "container_runtime=cri-o"), ("container_runtime", "cri-o", "containerd", "docker")),
        (("--set", "etcd_deploy_mode=nomad"), ("etcd_deploy_mode", "nomad", "manifest")),
        (("--set", "ca_dir={{ nothing }}"), ("ca_dir", "nothing")),
    ],
)
def test_a_bad_variable_is_reported_with_what_is_allowed(
    workspace: Path, argv: tuple[str, ...], words: tuple[str, ...]
) -> None:
    told = faults(run(PROGRAM, "deploy", *argv, cwd=workspace))
    assert all(word in " ".join(told) for word in words)


def test_an_unknown_option_is_a_usage_error(workspace: Path) -> None:
    done = run(PROGRAM, "deploy", "--dryrun", cwd=workspace)
    assert (done.code, done.out) == (2, "")
    assert "No such option: --dryrun" in done.err
    assert "Traceback" not in done.err


@pytest.mark.costly
@pytest.mark.parametrize("runbook", ["certs", "deploy"])
def test_a_dry_run_that_reaches_nobody_reports_why_and_writes_nothing(
    workspace: Path, closed_port: int, runbook: str
) -> None:
    one_host(workspace, closed_port)
    done = run(PROGRAM, runbook, "--dry-run", "--output", "report.json", cwd=workspace)
    assert (done.code, done.err) == (3, "")
    assert done.out.startswith("example REFUSED: node-1")
    assert "refuse" in done.out.splitlines()[0]
    report = json.loads((workspace / "report.json").read_text(encoding="utf-8"))
    assert (report["exit_code"], report["dry_run"], report["clusters"][0]["outcome"]) == (3, True, "refused")
    assert "connection refused" in report["clusters"][0]["members"][0]["ssh"]
    written = {path.name for path in workspace.iterdir()} - {"config.yaml", "hosts.yaml", "groups.yaml"}
    assert written == {"nornir.log", "report.json"}


@pytest.mark.costly
def test_verify_reports_every_check_that_could_not_be_made(workspace: Path, closed_port: int) -> None:
    one_host(workspace, closed_port)
    done = run(PROGRAM, "verify", cwd=workspace)
    assert (done.code, done.err) == (1, "")
    assert done.out.count("node-1 is down or still starting") == 1, "once, whatever follows from it"
    assert "exit code 1" in done.out


@pytest.mark.costly
@pytest.mark.parametrize("logging", ["{enabled: false}", "{log_file: nornir.log}"])
def test_nothing_that_is_logged_reaches_the_terminal(workspace: Path, logging: str) -> None:
    (workspace / "config.yaml").write_text(re.sub("(?m)^logging: .*$", f"logging: {logging}", CONFIG), encoding="utf-8")
    with listener(says=b"HTTP/1.0 400 Bad Request\r\n\r\n") as port:
        one_host(workspace, port)
        done = run(PROGRAM, "verify", cwd=workspace)
    assert (done.code, done.err) == (1, "")
    assert "Traceback" not in done.out


@pytest.mark.costly
def test_a_log_on_a_full_disk_is_reported_once(workspace: Path) -> None:
    full = full_device(workspace)
    level = f"{{log_file: {full}, level: DEBUG}}"
    (workspace / "config.yaml").write_text(CONFIG.replace("{log_file: nornir.log", level[:-1]), encoding="utf-8")
    done = run(PROGRAM, "verify", cwd=workspace)
    assert done.err == Mentions("error:", f"log {full}", "No space left on device", lines=1)
    assert "example CRITICAL" in done.out


@pytest.mark.costly
def test_an_interrupt_ends_the_run_at_once_and_without_a_traceback(workspace: Path) -> None:
    with listener(says=None) as port:
        one_host(workspace, port)
        process = start(PROGRAM, "deploy", cwd=workspace, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        with process:
            try:
                ends = time.monotonic() + TIMEOUT
                log = workspace / "nornir.log"
                while not (log.exists() and "run started" in log.read_text()) and time.monotonic() < ends:
                    time.sleep(0.05)
                time.sleep(0.5)  # now it waits for the host, which never answers
                process.send_signal(signal.SIGINT)
                out, err = process.communicate(timeout=5)
            finally:
                process.kill()
    assert process.returncode == 130
    assert out == b""
    then = ".*command again.*"
    work = "(asking etcd|reading the host|asking etcd, reading the host)"
    assert re.fullmatch(f"interrupted( while node-1: {work})?; {then}\n", err.decode())


@pytest.mark.costly
def test_an_interrupt_that_does_not_wake_the_run_ends_it_all_the_same(workspace: Path) -> None:
    """A signal just before a wait does not end that wait. One that another thread receives does not either."""
    (workspace / "interrupted.py").write_text(
        "import signal, sys, threading, time\n"
        "from pathlib import Path\n"
        "from nornir_etcd.cli.main import main\n"
        "def interrupt():\n"
        "    while not any(one.name.startswith('cluster') for one in threading.enumerate()):\n"
        "        time.sleep(0.05)\n"
        "    time.sleep(0.5)  # now the run waits for the host, which never answers\n"
        "    Path('sent').touch()\n"
        "    signal.pthread_kill(threading.get_ident(), signal.SIGINT)\n"
        "threading.Thread(target=interrupt, daemon=True).start()\n"
        "sys.argv = ['nornir-etcd', 'deploy']\n"
        "main()\n",
        encoding="utf-8",
    )
    with listener(says=None) as port:
        one_host(workspace, port)
        with start(sys.executable, "interrupted.py", cwd=workspace, stderr=subprocess.PIPE) as process:
            try:
                ends = time.monotonic() + TIMEOUT
                while not (workspace / "sent").exists() and time.monotonic() < ends:
                    time.sleep(0.05)
                _, err = process.communicate(timeout=5)
            finally:
                process.kill()
    assert process.returncode == 130
    assert err.startswith(b"interrupted")


def test_an_interrupt_ends_the_run_even_while_a_module_is_loaded(workspace: Path) -> None:
    (workspace / "interrupted.py").write_text(
        "import signal, sys, types\n"
        "from nornir_etcd.cli.interrupt import on_interrupt\n"
        "sys.modules['nornir_etcd.ssh.tunnel'] = types.ModuleType('tunnel')  # it has no functions yet\n"
        "on_interrupt('run it again')\n"
        "try:\n    signal.raise_signal(signal.SIGINT)\n"
        "except Exception:\n    print('the run continues')\n",
        encoding="utf-8",
    )
    done = run(sys.executable, "interrupted.py", cwd=workspace)
    assert (done.code, done.out, done.err) == (130, "", "interrupted; run it again\n")


@pytest.mark.costly
def test_a_fault_of_the_program_itself_is_one_line_and_its_traceback_is_in_the_log(workspace: Path) -> None:
    (workspace / "broken.py").write_text(
        "from nornir_etcd.cli import script\ndef main(nr):\n    raise ValueError('two\\nlines')\nscript(main)\n",
        encoding="utf-8",
    )
    told = faults(run(sys.executable, "broken.py", cwd=workspace))
    assert told == [Mentions("internal error", "ValueError: two lines", "log")]
    assert "Traceback" in (workspace / "nornir.log").read_text(encoding="utf-8")


@pytest.mark.costly
def test_a_report_that_cannot_be_written_is_shown_all_the_same(workspace: Path, closed_port: int) -> None:
    one_host(workspace, closed_port)
    full = full_device(workspace)
    done = run(PROGRAM, "verify", "--output", str(full), cwd=workspace)
    assert (done.code, done.err) == (2, Mentions("error: --output:", full, "No space left on device", lines=1))
    assert "health of 1 member unknown" in done.out


@pytest.mark.costly
def test_a_device_is_written_to_and_not_replaced(workspace: Path, closed_port: int) -> None:
    one_host(workspace, closed_port)
    done = run(PROGRAM, "verify", "--output", "/dev/stderr", cwd=workspace)
    assert json.loads(done.err)["runbook"] == "verify"


@pytest.mark.costly
def test_an_output_that_is_a_link_stays_one(workspace: Path, closed_port: int) -> None:
    one_host(workspace, closed_port)
    (workspace / "latest.json").symlink_to("report.json")
    run(PROGRAM, "verify", "--output", "latest.json", cwd=workspace)
    assert (workspace / "latest.json").is_symlink()
    assert json.loads((workspace / "report.json").read_text(encoding="utf-8"))["runbook"] == "verify"
    assert not [path for path in workspace.iterdir() if path.name.startswith(".")]


@pytest.mark.costly
@pytest.mark.parametrize("runbook", ["certs", "deploy", "verify"])
def test_a_script_takes_the_options_of_its_command_and_ends_as_it_does(
    workspace: Path, closed_port: int, runbook: str
) -> None:
    script = (sys.executable, str(RUNBOOKS / f"{runbook}.py"))
    usages = [run(*argv, "--help", cwd=workspace).out for argv in (script, (PROGRAM, runbook))]
    options, same = (set(re.findall(r"--[a-z-]+", usage)) for usage in usages)
    same.discard("--builtin")
    for_own_tasks = {"--accept-unknown", "--skip-unfinished", "--yes"} if "--dry-run" in same else set()
    assert options == same | for_own_tasks
    assert options >= {"--config", "--filter", "--hosts", "--set", "--output", "--verbose"}
    one_host(workspace, closed_port)
    ends = [run(*argv, "--verbose", cwd=workspace) for argv in (script, (PROGRAM, runbook))]
    # Results are shown as they come: host and endpoints are looked at side by side.
    shown = [sorted(re.sub(r"\d+\.\d s", "", end.out).splitlines()) for end in ends]
    assert ends[0].code == ends[1].code != 0
    assert shown[0] == shown[1]


@pytest.mark.costly
def test_the_shipped_workspace_is_sound(tmp_path: Path) -> None:
    shutil.copy(ROOT / "config.yaml", tmp_path)
    shutil.copytree(ROOT / "inventory", tmp_path / "inventory")
    done = run(PROGRAM, "verify", "--hosts", "nobody", cwd=tmp_path)
    assert faults(done) == [Mentions("--hosts:", "nobody", "master-1, master-2, master-3")]


@pytest.mark.costly
def test_help_loads_nothing_that_it_does_not_need(tmp_path: Path) -> None:
    code = f"import sys, nornir_etcd.cli.main; print([name for name in {HEAVY_MODULES} if name in sys.modules])"
    assert run(sys.executable, "-c", code, cwd=tmp_path).out == "[]\n"


@pytest.mark.costly
def test_verify_loads_nothing_that_only_changes_or_other_commands_need(workspace: Path, closed_port: int) -> None:
    one_host(workspace, closed_port)
    code = (
        "import contextlib, sys; from nornir_etcd.cli.main import main; sys.argv[1:] = ['verify', '--quiet']\n"
        "with contextlib.suppress(SystemExit): main()\n"
        f"print('loaded:', [name for name in {('nornir_etcd.checks', *CHANGES)} if name in sys.modules])"
    )
    assert run(sys.executable, "-c", code, cwd=workspace).out.splitlines()[-1] == "loaded: ['nornir_etcd.checks']"


def test_help_names_every_runbook(tmp_path: Path) -> None:
    done = run(PROGRAM, "--help", cwd=tmp_path)
    assert (done.code, done.err) == (0, "")
    examples = {"patch", "kernels"}  # of users' own runbooks
    assert {path.stem for path in RUNBOOKS.glob("*.py")} - examples <= set(done.out.split())


@pytest.mark.costly
def test_the_lab_has_its_own_help(tmp_path: Path) -> None:
    done = run(PROGRAM, "lab", "--help", cwd=tmp_path)
    assert (done.code, done.err) == (0, "")
    assert all(word in done.out for word in ("nornir-etcd lab", "up", "down", "status", "ssh"))


@pytest.mark.costly
def test_options_before_the_name_of_a_runbook_are_refused(workspace: Path) -> None:
    done = run(PROGRAM, "certs", "--dry-run", "status", cwd=workspace)
    assert done.code == 2
    assert "put the options after 'status'" in done.err


def test_the_version_is_the_installed_one(tmp_path: Path) -> None:
    assert run(PROGRAM, "--version", cwd=tmp_path) == Done(0, f"nornir-etcd {version('nornir-etcd')}\n", "")


@pytest.mark.costly
@pytest.mark.parametrize("words", ["", "verify", "certs", "certs status", "hosts trust", "lab", "lab up", "checks"])
def test_h_is_help_everywhere(tmp_path: Path, words: str) -> None:
    short, long = (run(PROGRAM, *words.split(), option, cwd=tmp_path) for option in ("-h", "--help"))
    assert short == long
    assert (short.code, short.err) == (0, "")


@pytest.mark.costly
@pytest.mark.parametrize("words", ["checks", "--help", "report schema", "lab up --help", "images list", "verify -v"])
def test_a_reader_that_goes_away_is_no_error(workspace: Path, closed_port: int, words: str) -> None:
    one_host(workspace, closed_port)
    program = '"$0" "$@" 2>&1 >&3 3>&- | cat >&2; exit "${PIPESTATUS[0]}"'
    reader, writer = os.pipe()
    os.close(reader)
    command = ("bash", "-c", f"exec 3>&{writer}; {program}", PROGRAM, *words.split())
    with start(*command, cwd=workspace, pass_fds=[writer], stderr=subprocess.PIPE) as process:
        _, err = process.communicate(timeout=TIMEOUT)
    os.close(writer)
    assert (process.returncode, err) == (int(words.startswith("verify")), b"")
