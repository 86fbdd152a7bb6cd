"""The options that all commands have in common. A command's own options are in `Command.inputs`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.events import Events

if TYPE_CHECKING:  # `--help` loads this module, so slow imports are only for the type checker.
    from concurrent.futures import Executor
    from pathlib import Path

    from nornir_etcd.checks.selection import MinSeverity
    from nornir_etcd.etcd.answers import Scrape
    from nornir_etcd.plan.step import Consent
    from nornir_etcd.report.model import Report


class Confirmations(NamedTuple):
    """The confirmations that the operator has given in advance, and the functions that ask for further ones.

    Attributes:
        accept_no_margin: allow steps during which one more failure would stop the cluster.
        repair: allow removing members whose data is lost or corrupt, and repairs of certificates that affect clients.
        ask: a function that asks whether such a repair may be made, or whether an empty cluster may start.
        confirm: name of the cluster whose data may be replaced, or a function that asks for it.
        offer: a function that asks whether to point the API servers at all members before their own member restarts.
        accept_empty: allow starting an empty cluster although it has backups.
        accept_loss: allow a restore, recovery or retirement after which a part of the data is missing or unusable.
        accept_clients: allow retiring a cluster to which other clients are connected.
        accept_revert: allow undoing what was set from a commit that this copy of the workspace lacks.
        accept_new_ca: allow giving etcd a new CA because the key of its own is missing.
        yes: answer the questions of a user's runbook with yes. Otherwise, `ask` gets them.
    """

    accept_no_margin: bool = False
    repair: bool = False
    ask: Callable[[str], bool] | None = None
    confirm: str | Callable[[str], str] | None = None
    offer: Callable[[str], bool] | None = None
    accept_empty: bool = False
    accept_loss: bool = False
    accept_clients: bool = False
    accept_revert: bool = False
    accept_new_ca: bool = False
    yes: bool = False

    def refusal(self, consent: Consent) -> Refusal | None:
        """Ask the operator for a confirmation if necessary. Return None if it is given, or else the refusal."""
        text = f"{consent.subject}: {consent.text}"
        if consent.kind == "restore":
            question = "\n".join(line.replace("\n", " ") for line in (text, *consent.warnings))
            name = self.confirm(question) if callable(self.confirm) else self.confirm
            if name == consent.subject:
                return None
            problem = f"{name!r} does not confirm it" if name else "not confirmed"
            return Refusal(
                "confirm.restore",
                consent.subject,
                f"{problem}: {consent.text}",
                remedy=f"to confirm, pass the cluster's name ({consent.subject}) with {argument('confirm')}",
            )
        option = _OPTIONS[consent.kind]
        # For a loss or a revert, no question is asked, because the steps that avoid it need to be read first.
        is_asked = consent.kind in {"repair", "empty", "certificates"}
        if getattr(self, option) or (is_asked and self.ask is not None and self.ask(text)):
            return None
        return _unconfirmed(consent, option)


_OPTIONS = {
    "no-margin": "accept_no_margin",
    "repair": "repair",
    "empty": "accept_empty",
    "loss": "accept_loss",
    "certificates": "repair",
    "clients": "accept_clients",
    "revert": "accept_revert",
    "new-ca": "accept_new_ca",
}


def confirming_option(consent: Consent) -> str:
    """Return the option of the command line that gives a confirmation in advance."""
    if consent.kind == "restore":
        return f"--confirm {consent.subject}"
    name = _OPTIONS[consent.kind]
    return "--yes" if name == "repair" else f"--{name.replace('_', '-')}"


def _unconfirmed(consent: Consent, option: str) -> Refusal:
    if consent.kind == "loss":
        return _loss_refusal(consent)
    passing = f"pass {argument(option, '=True')}"
    confirm = "; ".join(filter(None, (consent.remedy, f"{passing} to confirm")))
    retire = f"{consent.remedy}; to retire the cluster anyway, {passing}"
    about = consent.subject, consent.text
    return {
        "no-margin": Refusal("confirm.no_margin", *about, remedy=confirm),
        "repair": Refusal("confirm.repair", *about, remedy=confirm),
        "certificates": Refusal("confirm.certificates", *about, remedy=confirm),
        "empty": Refusal("confirm.empty", *about, remedy=f"to start empty, {passing}"),
        "clients": Refusal("confirm.clients", *about, remedy=retire),
        "revert": Refusal("confirm.revert", *about, remedy=consent.remedy),
        "new-ca": Refusal("confirm.new_ca", *about, remedy=f"{consent.remedy}; to accept a new CA, {passing}"),
    }[consent.kind]


def _loss_refusal(consent: Consent) -> Refusal:
    remedy = f"to accept this loss, pass {argument('accept_loss', '=True')}"
    if consent.remedy:
        remedy = f"{consent.remedy}; then run the command again; {remedy}"
    return Refusal("confirm.loss", consent.subject, consent.text, remedy=remedy)


class FindingFilter(NamedTuple):
    """The options that select findings: patterns for codes to check or skip, and the lowest severity to show."""

    check: str | Sequence[str] = ()
    skip: str | Sequence[str] = ()
    min_severity: MinSeverity | None = None


def _do_nothing() -> None:
    """Do nothing. Unlike a lambda, this function can be sent to a worker."""


class FleetOptions(NamedTuple):
    """The options for running a command on many clusters. They are never sent to workers.

    Attributes:
        executor: the executor that runs the clusters; None for threads of this process.
        results: a function that is called with each cluster's report as soon as the cluster has finished.
        canary: the number of clusters that must be changed without problems before further clusters start.
        batch: the number of clusters that start together; 0 for no batches.
        max_failures: the number of clusters that may fail or have problems without stopping the run.
        while_waiting: a function that the caller's thread calls regularly while the clusters run.
    """

    executor: Executor | None = None
    results: Callable[[Report], None] | None = None
    canary: int = 0
    batch: int = 0
    max_failures: int = 0
    while_waiting: Callable[[], None] = _do_nothing


class GivenOption(NamedTuple):
    """An option that the caller has passed, and that the real run of a plan needs again.

    Attributes:
        shown: the option as it is typed on the command line, with "..." in place of a value that may be secret.
        compared: the value of a runbook's own option, as a text for its digest; empty for a built-in option.
    """

    shown: str
    compared: str = ""


class RunOptions(NamedTuple):
    """The options that all commands have in common, as the caller has passed them.

    Attributes:
        hosts: the hosts that may change, in a form that `host_names` accepts; None for all members in Nornir.
            `run_clusters` converts them to `RunContext.scope`.
        overrides: variables that override the inventory.
        dry_run: plan only; if None, as Nornir is configured.
        plan: the report of a dry run, or its file. The run is refused unless it makes the same changes.
        events: a function that is called with each progress event.
        ssh: also read the hosts, not only etcd. Can only be off for runs that change no host.
        accept_downtime: allow stopping a single-member cluster.
        pause: a function that asks whether to continue, before each member except the first is stopped.
        scrapes: the members' metrics from an earlier report, by host name. Disks are measured since that report.
        lock_seconds: how long to wait if another run has locked a cluster.
        confirmations: what the operator has confirmed, and how to ask.
        findings: the findings to report.
        fleet: the options for many clusters.
        given: the options that differ from their defaults, for a plan.
    """

    hosts: object = None
    overrides: Mapping[str, str] | None = None
    dry_run: bool | None = None
    plan: Report | str | Path | None = None
    events: Events | None = None
    ssh: bool = True
    accept_downtime: bool = False
    pause: Callable[[str], bool] | None = None
    scrapes: Mapping[str, Scrape] | None = None
    lock_seconds: float = 0
    confirmations: Confirmations = Confirmations()
    findings: FindingFilter = FindingFilter()
    fleet: FleetOptions = FleetOptions()
    given: tuple[GivenOption, ...] = ()

    def with_arguments(self, arguments: Mapping[str, Any]) -> RunOptions:
        """Return a copy with the options that `arguments` names. Overrides are merged. Other names are ignored."""
        return with_fields(self, arguments)._replace(
            overrides={**(self.overrides or {}), **(arguments.get("overrides") or {})},
            confirmations=with_fields(self.confirmations, arguments),
            findings=with_fields(self.findings, arguments),
            fleet=with_fields(self.fleet, arguments),
        )


def with_fields[Record: NamedTuple](record: Record, arguments: Mapping[str, Any]) -> Record:
    """Return a copy of a named tuple in which each field is replaced by the argument of the same name, if any."""
    return record._replace(**{name: arguments[name] for name in record._fields if name in arguments})
