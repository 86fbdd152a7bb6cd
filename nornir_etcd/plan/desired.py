"""The expected state of a cluster, and the limits of a run."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.model.fault import Fault
    from nornir_etcd.settings import Settings


class Renewal(NamedTuple):
    """The options that select certificates for early renewal.

    Attributes:
        within: renew certificates with fewer full days left than this; if None, etcd_renew_days applies.
        force: renew all certificates.
    """

    within: int | None = None
    force: bool = False

    def days(self, settings: Settings) -> int:
        """Return the threshold in days: a certificate with fewer full days left is renewed."""
        return settings.etcd_renew_days if self.within is None else self.within


AS_DUE = Renewal()
"""The default renewal, which covers only certificates that are due."""


class Attended(NamedTuple):
    """The input of a command that a person runs. Only such a command plans what needs a confirmation."""


class DesiredState(NamedTuple):
    """The expected state of one cluster and the command's inputs, which every planner and every action gets.

    Attributes:
        cluster: the cluster as it is expected.
        definitions: the expected manifest or unit of each member, by host.
        scope: the hosts that may change. A plan always considers the whole cluster.
        now: the controller's time.
        accept_downtime: whether a cluster without a spare member, or the last API server, may stop for a moment.
        names_version: whether the operator has passed etcd_version for this run, which allows a downgrade.
        uneditable: the reason, by host, why a definition cannot be edited. `definitions` then has the host's current
            definition.
        inputs: the command's own options, and the results of its `reads`. Each input is looked up by its type, which is
            defined beside the planner that needs it.
    """

    cluster: Cluster
    definitions: Mapping[str, str]
    scope: frozenset[str]
    now: datetime
    accept_downtime: bool = False
    names_version: bool = False
    uneditable: Mapping[str, Fault] = {}
    inputs: tuple[object, ...] = ()

    def find[Input](self, kind: type[Input]) -> Input | None:
        """Return the input of this type; None if the command has none."""
        return next((value for value in self.inputs if isinstance(value, kind)), None)

    def get[Input](self, kind: type[Input], *, default: Input | None = None) -> Input:
        """Return the input of this type. Pass `default` if the input is optional.

        Raises:
            RuntimeError: the command lacks the input, and there is no default. That is a bug in the command.
        """
        value = self.find(kind)
        if value is not None:
            return value
        if default is None:
            raise RuntimeError(f"the command has no input {kind.__name__}; add one to its `Command.inputs`")
        return default

    def with_inputs(self, *values: object) -> DesiredState:
        """Return a copy with these inputs, which replace earlier inputs of the same types."""
        by_type = {type(value): value for value in (*self.inputs, *values)}
        return self._replace(inputs=tuple(by_type.values()))
