"""Lets the parts of one job, such as `nightly`, share their connections and their latest observation of a cluster.

Only the first reading of a part is shared. A part that changes something reads again under its locks, and the safety
checks read again before each step.
"""

import time
from collections.abc import Iterable
from dataclasses import dataclass

from nornir.core import Nornir

from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import ClusterObservation

MAX_AGE_SECONDS = 30.0
"""The age up to which an observation is shared. With a large database, a part can take an hour."""


@dataclass
class SharedReading:
    """The connections to a cluster, and the latest observation that was made through them.

    They belong together, because an observation opens the tunnels through which a part then reaches the members.

    Attributes:
        nr: Nornir with the hosts that most parts read.
        observation: None before the first reading, and after a change.
    """

    nr: Nornir
    observation: ClusterObservation | None = None

    def has_hosts(self, names: Iterable[str]) -> bool:
        """Whether a part that reads exactly these hosts can share the reading."""
        return set(names) == set(self.nr.inventory.hosts)

    def latest(self, facts: Fact) -> ClusterObservation | None:
        """Return the latest observation if it is recent and has these facts; otherwise None."""
        observation = self.observation
        if observation is None or facts not in observation.facts:
            return None
        return observation if 0 <= time.time() - observation.taken_at <= MAX_AGE_SECONDS else None
