"""Decides which hosts with `etcd_member: absent` a command reads, although it does not change the members.

Such a host may be dead for good and stay in the inventory, so no command may have to wait for it.
"""

from collections.abc import Sequence

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.etcd_client.route import lacks_files
from nornir_etcd.etcd_client.tls import dial
from nornir_etcd.exceptions import EtcdUnreachable
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.state import is_healthy
from nornir_etcd.observe.cluster import observe
from nornir_etcd.util.threads import ThreadPool

ANSWER_SECONDS = 0.5
"""The time in which a machine that runs accepts or refuses a connection, even on another continent."""


def leaving_hosts_to_read(
    nr: Nornir, inventory: Inventory, cluster: Cluster, *, all_running: bool
) -> tuple[Member, ...]:
    """Return the leaving hosts to read: those that answer, if the cluster only serves there and would look empty.

    Args:
        nr: Nornir.
        inventory: the whole inventory.
        cluster: the cluster.
        all_running: whether to return the hosts that answer in any case. One may have been removed, and not cleared.
    """
    if not cluster.leaving:
        return ()

    def serves(members: Sequence[Member]) -> bool:
        with isolated_nornir(nr, [inventory.hosts[member.name] for member in members]) as asked:
            return any(map(is_healthy, observe(asked, cluster, ssh=False).endpoints.values()))

    with ThreadPool(max_workers=len(cluster.leaving)) as pool:
        answers = pool.map(_answers, cluster.leaving)
    running = tuple(host for host, has_answered in zip(cluster.leaving, answers, strict=True) if has_answered)
    # A clone cannot ask etcd before it has read a host.
    cannot_ask = any(lacks_files(inventory.hosts[host.name], host) for host in running)
    if running and (
        all_running or cannot_ask or (not serves(cluster.members) and serves((*cluster.members, *running)))
    ):
        return running
    return ()


def _answers(host: Member) -> bool:
    """Whether the machine accepts or refuses a connection to etcd's client port."""
    try:
        dial(host.address, host.client_port, ANSWER_SECONDS).close()
    except ConnectionRefusedError:
        return True
    except EtcdUnreachable:
        return False
    return True
