"""Sends a long script compressed.

Only a script that fits into one packet of 32 KiB follows its request without a round trip: see
`Transport.start_command`. And a new TCP connection sends only 14 KB before it waits for one (RFC 6928).
"""

import gzip
from collections.abc import Callable

from nornir_etcd.ssh.result import CompletedScript

EXIT_NO_GZIP = 86
"""The exit code if the host has no gzip. The script itself must not use it."""


def run_compressed(run: Callable[..., CompletedScript], script: str) -> CompletedScript:
    """Run a script that needs no stdin. A host without gzip gets it as it is, in a second attempt.

    Args:
        run: `run_script` with all arguments but the script and its payload, and without `check`.
        script: the script's text.
    """
    unpack = f"script=$(GZIP='' gzip -d 2>/dev/null) || exit {EXIT_NO_GZIP}\neval \"$script\""
    completed = run(unpack, payload=gzip.compress(script.encode(), compresslevel=6))
    return run(script) if completed.exit_status == EXIT_NO_GZIP else completed
