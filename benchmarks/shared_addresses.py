"""`nornir-etcd` without one rule: here, hosts may share an address, so that three lab hosts can stand for thousands."""

from collections.abc import Iterable, Mapping
from typing import Any

from nornir_etcd.cli.__main__ import main
from nornir_etcd.cli.command import rarely_collect_garbage

rarely_collect_garbage()  # as the program does before it loads the next module

from nornir_etcd.engine import one_cluster  # noqa: E402 - see above
from nornir_etcd.etcd_client import https  # noqa: E402 - see above
from nornir_etcd.model import cluster  # noqa: E402 - see above
from nornir_etcd.pki import certificate  # noqa: E402 - see above

_shared = cluster._shared  # noqa: SLF001 - users must not have an option for this


def _except_addresses(values: Mapping[str, str], variable: str, noun: str) -> Iterable[Any]:
    return () if variable == "etcd_address" else _shared(values, variable, noun)


def _run_as_a_stranger(*arguments: Any) -> Any:
    """Real clusters have certificates of their own, so each name starts without what was parsed for the others."""
    for module in (certificate, https):
        for function in list(vars(module).values()):
            getattr(function, "cache_clear", bool)()
    return _run_cluster(*arguments)


_run_cluster = one_cluster.run_cluster
one_cluster.run_cluster = _run_as_a_stranger
cluster._shared = _except_addresses  # noqa: SLF001 - as above; also in worker processes, which import this file

if __name__ == "__main__":
    main()
