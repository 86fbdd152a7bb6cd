"""The expected state of a cluster, and the limits of a run."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple, TypeVar

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.model.fault import Fault
    from nornir_etcd.settings import Settings

_Input = TypeVar("_Input")


class Renewal(NamedTuple):
    """Which certificates to renew early.

    Attributes:
        within: renew those with fewer full days left; if None, etcd_renew_days applies.
        force: renew all.
    """

    within: int | None = None
    force: bool = False

    def days(self, settings: Settings) -> int:
        """Return below how many full days left a certificate is renewed."""
        return settings.etcd_renew_days if self.within is None else self.within


AS_DUE = Renewal()
"""Renew only certificates that are due."""


class Desired(NamedTuple):
    """What every planner and every action gets.

    Attributes:
        cluster: the cluster as it is expected.
        definitions: the expected text of each member, by host.
        scope: the hosts that may change. A plan always considers the whole cluster.
        now: the controller's time.
        accept_downtime: whether a cluster without a spare member may stop for a moment.
        names_version: whether the operator has named the release for this run, which may then be an older one.
        uneditable: why a host cannot get the expected text; `definitions` has its present one.
        inputs: the command's own options, and what it has read beyond the usual. Each has a type of its own, which
            stands beside the planner that needs it.
    """

    cluster: Cluster
    definitions: Mapping[str, str]
    scope: frozenset[str]
    now: datetime
    accept_downtime: bool = False
    names_version: bool = False
    uneditable: Mapping[str, Fault] = {}
    inputs: tuple[object, ...] = ()

    def find(self, kind: type[_Input]) -> _Input | None:
        """Return the input of this type; None if the command has none."""
        return next((value for value in self.inputs if isinstance(value, kind)), None)

    def get(self, kind: type[_Input], *, default: _Input | None = None) -> _Input:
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

    def with_inputs(self, *values: object) -> Desired:
        """Return it with these inputs, in the place of those that have the same types."""
        by_type = {type(value): value for value in (*self.inputs, *values)}
        return self._replace(inputs=tuple(by_type.values()))
