"""Reads small files from a host into memory, in one round trip. They may be private keys."""

import re
from collections.abc import Sequence

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.util.shell_scripts import load_scripts, shell_call


def read_files(host: Host, config: Config, paths: Sequence[str], timeout: float) -> dict[str, tuple[int, bytes]]:
    """Return mode and content of each file that exists, by path."""
    functions = load_scripts("ssh/failing.sh", "ssh/read_files.sh", work="read")
    script = "\n".join((functions, *(shell_call("show", path) for path in paths)))
    with add_timeout_remedy():
        output = run_script(host, config, script, deadline=timeout, purpose="read the host's files").stdout
    parts = re.split(rb"^file ([0-7]+) (.+)\n", output, flags=re.MULTILINE)[1:]
    # Paths become names in a backup. With a path that was not requested, a host could forge another host's file.
    requested = {path.encode() for path in paths}
    return {
        path.decode(): (int(mode, 8), bytes.fromhex(text.decode()))
        for mode, path, text in zip(parts[::3], parts[1::3], parts[2::3], strict=True)
        if path in requested
    }
