"""Runs `nornir-etcd` with hosts allowed to share an address, so that three lab hosts can stand for thousands."""

from collections.abc import Iterable, Mapping
from typing import Any

from nornir_etcd.cli.__main__ import main
from nornir_etcd.cli.command import rarely_collect_garbage

rarely_collect_garbage()  # nornir-etcd also does this before it loads further modules.

from nornir_etcd.engine import one_cluster  # noqa: E402 - see above
from nornir_etcd.etcd_client import https  # noqa: E402 - see above
from nornir_etcd.model import cluster  # noqa: E402 - see above
from nornir_etcd.pki import certificate  # noqa: E402 - see above

_duplicate_problems = cluster._duplicate_problems  # noqa: SLF001 - users must not have an option for this


def _except_addresses(values: Mapping[str, str], variable: str, noun: str) -> Iterable[Any]:
    return () if variable == "etcd_address" else _duplicate_problems(values, variable, noun)


def _run_with_empty_caches(*arguments: Any) -> Any:
    """Run one cluster with empty caches, because real clusters would not share their parsed certificates."""
    for module in (certificate, https):
        for function in list(vars(module).values()):
            getattr(function, "cache_clear", bool)()
    return _run(*arguments)


_run = one_cluster.run_and_report_errors
one_cluster.run_and_report_errors = _run_with_empty_caches
cluster._duplicate_problems = _except_addresses  # noqa: SLF001 - as above; workers import this file too

if __name__ == "__main__":
    main()
