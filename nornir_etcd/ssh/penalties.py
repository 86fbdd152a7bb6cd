"""Paces connections that end without a login, so that sshd does not lock the controller out.

Since OpenSSH 9.8, sshd notes some seconds against the client's address for each such connection. They run out in real
time. If more than 15 are left, it drops all connections from there (PerSourcePenalties in sshd_config(5)). Some cannot
be avoided: a host key is fetched before the host is trusted with a login, and a host that boots refuses users
(pam_nologin(8)). So this process keeps the same account, with sshd's defaults.
"""

import re
import threading
import time
from collections.abc import Hashable

NO_LOGIN_SECONDS = 1.0
FAILED_LOGIN_SECONDS = 5.0
ALLOWED_SECONDS = 7.0
"""With these left, one more failed login stays below sshd's limit, even though sshd counts in whole seconds."""

_FIRST_RELEASE = (9, 8)
_LOCK = threading.Lock()
_expiries: dict[Hashable, float] = {}


def note_penalty(server: Hashable, banner: str, seconds: float) -> None:
    """Add seconds to the account at a server, if its banner shows an sshd that keeps one."""
    release = re.search(r"OpenSSH_(\d{1,3})\.(\d{1,3})", banner)
    if release and (int(release[1]), int(release[2])) >= _FIRST_RELEASE:
        with _LOCK:
            _expiries[server] = max(_expiries.get(server, 0.0), time.monotonic()) + seconds


def await_expiry(server: Hashable, allowed_seconds: float) -> None:
    """Wait until at most these seconds are left in the account at a server."""
    while (excess := _expiries.get(server, 0.0) - time.monotonic() - allowed_seconds) > 0:
        time.sleep(excess)
