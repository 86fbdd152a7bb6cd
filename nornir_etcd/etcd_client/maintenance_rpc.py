"""Compacts and defragments a member's database: https://etcd.io/docs/v3.5/op-guide/maintenance/.

Both functions take the client of the connection plugin `etcd`, and raise a subclass of `EtcdError` if the call fails.
If authentication is on, the client's user needs the role root. etcd finishes the work even if the client disconnects.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client


def compact(client: MultiEndpointEtcd3Client, *, revision: int, timeout: float) -> None:
    """Compact the cluster up to `revision`, and wait until the connected member has removed the old revisions.

    If the cluster is already compacted that far, the call only waits (compactBarrier in
    server/storage/mvcc/kvstore.go).
    """
    try:
        call_etcd(client, "KV/Compact", timeout, revision=revision, physical=True)
    except EtcdRefused as error:
        if not is_refusal(error, COMPACTED):
            raise


def defragment(client: MultiEndpointEtcd3Client, *, timeout: float) -> None:
    """Rewrite the member's database without its free space. Meanwhile, the member serves no reads or writes."""
    call_etcd(client, "Maintenance/Defragment", timeout)
