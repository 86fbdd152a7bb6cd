"""The signals that ask a run to stop."""

import signal

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
"""Ctrl-C, the default of `kill` and systemd, and a terminal that closes."""
VERIFY_ADVICE = "run `nornir-etcd verify`: it shows whether anything is unfinished, and how to continue"
"""The advice if a run did not wait for its steps. They may have been its last ones, so it must not advise itself."""
