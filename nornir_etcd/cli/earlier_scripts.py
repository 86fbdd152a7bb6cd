"""Keeps the scripts and the notebook working that `init` of release 927b9dc wrote into workspaces.

They import this module as `nornir_etcd.options` or `nornir_etcd.progress`. The main function of such a script gets one
object with all options.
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

_NEWER_ARGUMENTS = ("executor", "results", "canary", "batch", "max_failures")
"""Arguments of later releases, which the old scripts do not offer as options.

A script passes the same arguments to several runbooks, and not every runbook takes these.
"""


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
        """Yield the Nornir object that the command line has loaded."""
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
    """Run an old script's main function as a command line.

    Args:
        main: the function that gets the options and returns the report.
        kind: the class of these options; `Options` if None.
    """
    kind = kind or Options

    def runbook(nr: Nornir, *, options: SimpleNamespace, **keywords: Any) -> Report:
        return main(kind(nr, options, keywords))

    runbook_signature = signature(kind.runbook)
    parameters = [parameter for name, parameter in runbook_signature.parameters.items() if name not in _NEWER_ARGUMENTS]
    options_parameter = Parameter("options", Parameter.KEYWORD_ONLY)
    runbook.__signature__ = runbook_signature.replace(parameters=[*parameters, options_parameter])  # type: ignore[attr-defined]  # as functools.wraps leaves it
    runbook.__name__ = kind.runbook.__name__
    runbook.__doc__ = main.__doc__
    run_script(runbook)


ResultProcessor = progress.ResultProcessor


class ProgressProcessor(progress.ProgressProcessor):
    """The progress display for old programs, which do not know the severity `advice`."""

    def adapted(self, report: Report) -> Report:
        """Return a copy of the report in which findings with the severity `advice` have the severity `ok`."""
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
