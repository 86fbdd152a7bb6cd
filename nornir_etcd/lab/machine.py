"""Helpers for the machine that runs the lab: running a program, replacing a file, and polling with a time limit."""

import subprocess
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

POLL_SECONDS = 0.02
TEMPLATES = Path(__file__).with_name("templates")


class LabError(Exception):
    """The lab cannot do something. The message has one line: the problem, the reason and the remedy."""


def read_template(name: str) -> str:
    """Return the text of a file in `templates/`, with placeholders for `str.format`."""
    return (TEMPLATES / name).read_text(encoding="utf-8")


def run_program(
    *argv: str, stdin: str = "", env: Mapping[str, str] | None = None, timeout: float = 60, check: bool = True
) -> subprocess.CompletedProcess[str]:
    """Run a program.

    Args:
        argv: the program and its arguments.
        stdin: text for its standard input.
        env: its environment; None for the caller's environment.
        timeout: the time limit in seconds.
        check: raise an error if the exit code is not 0.

    Returns:
        Its output and its exit code.

    Raises:
        LabError: it is not installed or took too long, or it failed and `check` is set.
    """
    try:
        process = subprocess.run(
            argv, input=stdin, env=env, timeout=timeout, capture_output=True, check=False, errors="replace"
        )
    except FileNotFoundError:
        raise LabError(f"lab: {argv[0]}: not installed; .ci/packages installs what the lab needs") from None
    except subprocess.TimeoutExpired:
        raise LabError(f"lab: {' '.join(argv[:3])}: not finished after {timeout:.0f} s") from None
    if check and process.returncode != 0:
        last_lines = (process.stderr.strip() or process.stdout.strip()).splitlines()[-3:]
        raise LabError(f"lab: {' '.join(argv[:3])}: exit code {process.returncode}: {'; '.join(last_lines)}")
    return process


def replace_file(path: Path, content: str | bytes, mode: int = 0o644) -> None:
    """Replace a file atomically. The old file is not written to, because it may be a link or a running program."""
    path.parent.mkdir(parents=True, exist_ok=True)
    staged = path.with_name(f".{path.name}.new")  # a kubelet ignores this name
    staged.touch(mode=0o600)
    staged.write_bytes(content.encode() if isinstance(content, str) else content)
    staged.chmod(mode)
    staged.rename(path)


def attempts(seconds: float) -> Iterator[None]:
    """Yield once for each attempt, until the time is over. The caller leaves the loop on success."""
    deadline = time.monotonic() + seconds
    yield
    while time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)
        yield
