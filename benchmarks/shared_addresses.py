"""`nornir-etcd` without one rule: here, hosts may share an address, so that three lab hosts can stand for thousands."""

from collections.abc import Iterable, Mapping
from typing import Any

from nornir_etcd.cli.__main__ import main
from nornir_etcd.cli.command import rarely_collect_garbage

rarely_collect_garbage()  # as the program does before it loads the next module

from nornir_etcd.model import cluster  # noqa: E402 - see above

_shared = cluster._shared  # noqa: SLF001 - users must not have an option for this


def _except_addresses(values: Mapping[str, str], variable: str, noun: str) -> Iterable[Any]:
    return () if variable == "etcd_address" else _shared(values, variable, noun)


cluster._shared = _except_addresses  # noqa: SLF001 - as above; also in worker processes, which import this file

if __name__ == "__main__":
    main()
