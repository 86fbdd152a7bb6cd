"""The options that mean the same for every command. A command's own ones are its inputs: see `Command`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from nornir_etcd.exceptions import argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.events import Events

if TYPE_CHECKING:  # `--help` loads this module, and must not wait for these.
    from concurrent.futures import Executor

    from nornir_etcd.checks.selection import MinSeverity
    from nornir_etcd.etcd.answers import Scrape
    from nornir_etcd.plan.step import Consent
    from nornir_etcd.report.model import Report

_Record = TypeVar("_Record", bound=NamedTuple)


class Confirmations(NamedTuple):
    """What the operator has confirmed in advance, and how to ask for the rest.

    Attributes:
        accept_no_margin: allow steps during which one more failure would stop the cluster.
        repair: members whose data is lost or corrupt may be removed.
        ask: asks whether such a member may be removed, or an empty cluster may start.
        confirm: name of the cluster whose data may be replaced, or a function that asks for it.
        offer: asks whether API servers get all members before their own one restarts.
        accept_empty: an empty cluster may start although it has backups.
    """

    accept_no_margin: bool = False
    repair: bool = False
    ask: Callable[[str], bool] | None = None
    confirm: str | Callable[[str], str] | None = None
    offer: Callable[[str], bool] | None = None
    accept_empty: bool = False

    def refusal(self, consent: Consent) -> Refusal | None:
        """Return why a plan is refused without this confirmation, or None if it was given."""
        text = f"{consent.subject}: {consent.text}"
        if consent.kind == "restore":
            name = self.confirm(text) if callable(self.confirm) else self.confirm
            if name == consent.subject:
                return None
            problem = f"{name!r} does not confirm it" if name else "not confirmed"
            return Refusal(
                "confirm.restore",
                consent.subject,
                f"{problem}: {consent.text}",
                remedy=f"to confirm, pass the cluster's name ({consent.subject}) with {argument('confirm')}",
            )
        option = {"no-margin": "accept_no_margin", "repair": "repair", "empty": "accept_empty"}[consent.kind]
        if getattr(self, option) or (consent.kind != "no-margin" and self.ask is not None and self.ask(text)):
            return None
        if consent.kind == "empty":
            return Refusal(
                "confirm.empty",
                consent.subject,
                consent.text,
                remedy=f"to start empty, pass {argument(option, '=True')}",
            )
        remedy = f"pass {argument(option, '=True')} to confirm"
        if consent.kind == "repair":
            return Refusal("confirm.repair", consent.subject, consent.text, remedy=remedy)
        return Refusal("confirm.no_margin", consent.subject, consent.text, remedy=remedy)


class FindingFilter(NamedTuple):
    """The findings to report: patterns for their codes, and the lowest severity."""

    check: str | Sequence[str] = ()
    skip: str | Sequence[str] = ()
    min_severity: MinSeverity | None = None


class Fleet(NamedTuple):
    """Where the clusters of a run are processed, in which order, and who gets their reports. See `runbooks`."""

    executor: Executor | None = None
    results: Callable[[Report], None] | None = None
    canary: int = 0
    batch: int = 0
    max_failures: int = 0


class Options(NamedTuple):
    """The options of a run. Each is set by the command's argument of the same name, if it has one.

    Attributes:
        hosts: the hosts that may change, see `host_names`; the whole inventory if None.
        overrides: variables that override the inventory.
        dry_run: plan only; if None, as Nornir is configured.
        events: called at every stage of the run.
        ssh: also read the hosts, not only etcd. Can only be off for runs that change no host.
        accept_downtime: allow stopping a single-member cluster.
        pause: asks whether to continue, before each member except the first is stopped.
        scrapes: the members' metrics in the last report, by host name. Disks are measured from there.
        lock_seconds: how long to wait if another run has locked a cluster.
        confirmations: what the operator has confirmed, and how to ask.
        findings: the findings to report.
        fleet: how several clusters are run.
    """

    hosts: object = None
    overrides: Mapping[str, str] | None = None
    dry_run: bool | None = None
    events: Events | None = None
    ssh: bool = True
    accept_downtime: bool = False
    pause: Callable[[str], bool] | None = None
    scrapes: Mapping[str, Scrape] | None = None
    lock_seconds: float = 0
    confirmations: Confirmations = Confirmations()
    findings: FindingFilter = FindingFilter()
    fleet: Fleet = Fleet()

    def with_arguments(self, arguments: Mapping[str, Any]) -> Options:
        """Return the options with these arguments of a command. Overrides are added to the present ones."""
        return _with_fields(self, arguments)._replace(
            overrides={**(self.overrides or {}), **(arguments.get("overrides") or {})},
            confirmations=_with_fields(self.confirmations, arguments),
            findings=_with_fields(self.findings, arguments),
            fleet=_with_fields(self.fleet, arguments),
        )


def _with_fields(record: _Record, arguments: Mapping[str, Any]) -> _Record:
    """Return a record with the arguments that have the names of its fields."""
    return record._replace(**{name: arguments[name] for name in record._fields if name in arguments})
