"""What the scripts and the notebook that `init` of 927b9dc wrote import.

The main function of a script gets one object with all options.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from inspect import Parameter, signature
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, ClassVar

from nornir_etcd import runbooks
from nornir_etcd.cli import progress
from nornir_etcd.cli import script as run_script
from nornir_etcd.report.model import Report, Severity

if TYPE_CHECKING:
    from nornir.core import Nornir

_LATER = ("executor", "results", "canary", "batch", "max_failures")
"""These scripts pass the same arguments to several runbooks, which do not all take these."""


class Options:
    """The options of a script, as its main function uses them. Each option is also an attribute."""

    runbook: ClassVar[Callable[..., Report]] = runbooks.certs

    def __init__(self, nr: Nornir, options: SimpleNamespace, keywords: Mapping[str, Any]) -> None:
        self._nr = nr
        self._options = options
        self._keywords = keywords

    def __getattr__(self, name: str) -> Any:
        return getattr(self._options, name)

    @contextmanager
    def nornir(self) -> Iterator[Nornir]:
        """Yield Nornir as configured."""
        yield self._nr

    def arguments(self, _nr: Nornir) -> dict[str, Any]:
        """Return the keyword arguments of the runbook, without those that the scripts pass themselves."""
        return {name: value for name, value in self._keywords.items() if name not in {"dry_run", "accept_downtime"}}


class DeployOptions(Options):
    """The options of deploy."""

    runbook = runbooks.deploy


class MembersOptions(Options):
    """The options of members apply."""

    runbook = runbooks.members_apply


class RenewOptions(Options):
    """The options of certs renew."""

    runbook = runbooks.certs_renew


class RotateOptions(Options):
    """The options of certs rotate-ca."""

    runbook = runbooks.certs_rotate_ca


class UpgradeOptions(Options):
    """The options of upgrade."""

    runbook = runbooks.upgrade


class VerifyOptions(Options):
    """The options of verify."""

    runbook = runbooks.verify


def script(main: Callable[[Any], Report], kind: type[Options] | None = None) -> None:
    """Run a script.

    Args:
        main: gets the options and returns the report.
        kind: the type of these options; `Options` if None.
    """
    kind = kind or Options

    def runbook(nr: Nornir, *, options: SimpleNamespace, **keywords: Any) -> Report:
        return main(kind(nr, options, keywords))

    offered = signature(kind.runbook)
    known = [parameter for name, parameter in offered.parameters.items() if name not in _LATER]
    everything = Parameter("options", Parameter.KEYWORD_ONLY)
    runbook.__signature__ = offered.replace(parameters=[*known, everything])  # type: ignore[attr-defined]  # as functools.wraps leaves it
    runbook.__name__ = kind.runbook.__name__
    runbook.__doc__ = main.__doc__
    run_script(runbook)


ResultProcessor = progress.ResultProcessor


class ProgressProcessor(progress.ProgressProcessor):
    """The progress display for programs that know four severities. In their reports, advice is ok."""

    def adapted(self, report: Report) -> Report:
        """Return the report for such a program."""
        clusters = [
            cluster.model_copy(
                update={
                    "findings": [
                        finding.model_copy(update={"severity": Severity.OK})
                        if finding.severity is Severity.ADVICE
                        else finding
                        for finding in cluster.findings
                    ]
                }
            )
            for cluster in report.clusters
        ]
        return report.model_copy(update={"clusters": clusters})
