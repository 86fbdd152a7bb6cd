"""Calls that release space in the database of a member: https://etcd.io/docs/v3.5/op-guide/maintenance/.

Each takes `connection` of the plugin `etcd`, whose user needs the role root if authentication is on, and raises a
subclass of `EtcdError`. etcd finishes the work even if the caller has gone.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client


def compact(client: MultiEndpointEtcd3Client, *, revision: int, timeout: float) -> None:
    """Drop the revisions before this one on all members, and wait until the member that was asked has removed them.

    If they were dropped before, it only waits (compactBarrier in server/storage/mvcc/kvstore.go).
    """
    try:
        call_etcd(client, "KV/Compact", timeout, revision=revision, physical=True)
    except EtcdRefused as error:
        if not is_refusal(error, COMPACTED):
            raise


def defragment(client: MultiEndpointEtcd3Client, *, timeout: float) -> None:
    """Copy the member's database into a new file without free space. Meanwhile, it answers no reads and writes."""
    call_etcd(client, "Maintenance/Defragment", timeout)
