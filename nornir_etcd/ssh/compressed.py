"""Compresses a long script, so that sending it takes fewer round trips.

A script can be sent together with the request to run it only if it fits into one SSH packet of 32 KiB: see
`Transport.start_command`. Also, a new TCP connection sends only 14 KB before it waits for an acknowledgement (RFC
6928).
"""

import gzip
from collections.abc import Callable

from nornir_etcd.ssh.result import CompletedScript

EXIT_NO_GZIP = 86
"""The exit code if the host has no gzip. The script itself must not use it."""


def run_compressed(run: Callable[..., CompletedScript], script: str) -> CompletedScript:
    """Send a script compressed, and run it without stdin. If the host has no gzip, send it again uncompressed.

    Args:
        run: `run_script` with all arguments but the script and its payload, and without `check`.
        script: the script's text.
    """
    unpack = f"script=$(GZIP='' gzip -d 2>/dev/null) || exit {EXIT_NO_GZIP}\neval \"$script\""
    completed = run(unpack, payload=gzip.compress(script.encode(), compresslevel=6))
    return run(script) if completed.exit_status == EXIT_NO_GZIP else completed
