"""How much the tests try: `make test` a little, CI more, `make faults` all.

TRIES chooses which: few, some or all. It also chooses the tests: see tests/tiers.py. With few and some, hypothesis
tries the same examples in each run: a test that fails then fails because of a change. With all, it looks for new ones.
"""

from __future__ import annotations

import os

import pytest
from hypothesis import HealthCheck, settings

TRIES = os.environ.get("TRIES", "few")
EVERY = {"few": 25, "some": 8, "all": 1}[TRIES]
"""One of so many examples is tried."""
APART = {"few": 16, "some": 12, "all": 1}[TRIES]
"""So far apart are the places that are tried, of all those at which a run can be ended."""
LEAST = {"few": 4, "some": 10, "all": 100}[TRIES]
"""Examples of a test; a test that has fewer in all tries all of them."""

SHELLS = ("dash", *(pytest.param(shell, marks=pytest.mark.costly) for shell in ("bash", "busybox")))
"""The shells of hosts. `make test` runs the scripts in Debian's alone."""

PROFILE = "tries"
settings.register_profile(
    PROFILE,
    max_examples=max(LEAST, 100 // EVERY),
    derandomize=TRIES != "all",
    # An example may take any time: what a machine does beside the tests decides it, and a replay would not show it.
    deadline=None,
    suppress_health_check=(*settings.default.suppress_health_check, HealthCheck.too_slow),
)


def examples(most: int) -> settings:
    """Return the settings of a test that tries `most` examples in `make faults`."""
    return settings(max_examples=min(most, max(LEAST, most // EVERY)))
