"""The program that a script has started is stopped, however the script ends."""

import signal
import subprocess
import time
from pathlib import Path

import pytest

from nornir_etcd.apply.temporary_etcd.supervise import supervision_script

PROGRAM = "echo ready; exec sleep 60"


def script(folder, command, seconds, **options):
    functions = supervision_script(str(folder), 'kill -KILL "$child"', **options)
    return f"{functions}\ntime_is_over() {{ exit 4; }}\nclean_up_at_exit\nstart_program '{command}' {seconds}\n"


def has_ended(pid):
    """An orphan may stay a zombie, if nobody waits for it."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    except FileNotFoundError, ProcessLookupError:
        return True


@pytest.mark.costly
@pytest.mark.parametrize("ending", ["SIGKILL", "SIGTERM", "the controller is gone", "the time is over"])
def test_the_program_ends_with_its_script_and_a_kept_folder_stays(tmp_path, ending):
    text = script(tmp_path, PROGRAM, 2 if ending == "the time is over" else 60, afterwards='touch "$folder/cleaned"')
    text += 'await has_logged ready; echo "$child"; await false'
    with subprocess.Popen(["/bin/sh", "-c", text], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as host:  # noqa: S603 - our script
        pid = int(host.stdout.readline())
        if ending.startswith("SIG"):
            host.send_signal(getattr(signal, ending))
        elif ending == "the controller is gone":
            host.stderr.close()
        assert host.wait(40) == {"SIGKILL": -9, "the time is over": 4}.get(ending, 129)
    deadline = time.monotonic() + 40
    while not (tmp_path / "cleaned").exists():
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert has_ended(pid)
    assert (tmp_path / "log").read_text() == "ready\n"


def test_a_program_that_exits_gives_its_status_and_reason_and_its_folder_is_removed(tmp_path):
    folder = tmp_path / "etcd"
    folder.mkdir()
    text = (
        script(folder, "echo panic: no space; echo goroutine 1; exit 2", 60) + 'await_success; echo "$? $(exit_reason)"'
    )
    done = subprocess.run(["/bin/sh", "-c", text], capture_output=True, text=True, timeout=60, check=True)  # noqa: S603 - our script
    assert done.stdout == "2 panic: no space\n"
    assert not folder.exists()
