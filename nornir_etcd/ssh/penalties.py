"""Paces connections that end without a login, so that sshd does not lock the controller out.

Since OpenSSH 9.8, sshd gives the client's address a penalty of some seconds for each such connection. Penalties add up,
and expire in real time. Above 15 seconds, sshd drops all connections from that address (PerSourcePenalties in
sshd_config(5)). Some penalties cannot be avoided: a host key is fetched before the host is trusted with a login, and a
booting host refuses users (pam_nologin(8)). So this module tracks the penalties too, assuming sshd's defaults.
"""

import re
import threading
import time
from collections.abc import Hashable

NO_LOGIN_SECONDS = 1.0
FAILED_LOGIN_SECONDS = 5.0
ALLOWED_SECONDS = 7.0
"""The highest penalty at which one more failed login stays below sshd's limit, although sshd counts whole seconds."""

_FIRST_RELEASE_WITH_PENALTIES = (9, 8)
_LOCK = threading.Lock()
_expiries: dict[Hashable, float] = {}


def record_penalty(server: Hashable, banner: str, seconds: float) -> None:
    """Add seconds to the controller's penalty at a server, if the server's banner shows OpenSSH 9.8 or later."""
    release = re.search(r"OpenSSH_(\d{1,3})\.(\d{1,3})", banner)
    if release and (int(release[1]), int(release[2])) >= _FIRST_RELEASE_WITH_PENALTIES:
        with _LOCK:
            _expiries[server] = max(_expiries.get(server, 0.0), time.monotonic()) + seconds


def await_expiry(server: Hashable, allowed_seconds: float) -> None:
    """Sleep until the controller's penalty at a server has dropped to `allowed_seconds`."""
    while (excess := _expiries.get(server, 0.0) - time.monotonic() - allowed_seconds) > 0:
        time.sleep(excess)
