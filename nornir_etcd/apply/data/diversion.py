"""Diverts a member's clients to the other members while a defragmentation blocks it.

etcd's client uses all its endpoints in turn, even an endpoint that does not answer, so every API server would wait for
the member. But the client skips an endpoint that refuses connections. etcd can report a defragmentation to clients
(--experimental-stop-grpc-service-on-defrag), but only if they ask for its health, which API servers do not.
"""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from urllib.parse import urlsplit

from nornir.core.task import Task

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.settings.addresses import parse_ip
from nornir_etcd.ssh.run import run_script, start_script
from nornir_etcd.util.shell_scripts import load_scripts

TABLE = "nornir_etcd_diversion"
DEADLINE_SECONDS = 30.0
"""Seconds for the host to list connections, and to add or remove the rules."""
PURPOSE = "divert etcd's clients"


def client_addresses(member: MemberState) -> list[str]:
    """Return the IP addresses at which a member listens for clients; an empty list if it listens at all addresses.

    If the flags do not show them, only the member's own address counts: another cluster may use the other addresses.
    """
    urls = (member.flag("listen-client-urls") or member.client_url).split(",")
    hosts = [urlsplit(url).hostname or "" for url in urls if not url.startswith("unix")]
    addresses = [parse_ip("127.0.0.1" if host == "localhost" else host) for host in hosts]
    return [] if any(not address or address.is_unspecified for address in addresses) else list(map(str, addresses))


def nftables_rules(addresses: list[str], port: int, seconds: int) -> str:
    """Return an nftables table that refuses new connections to the port. Its effect expires after `seconds`."""
    targets = [f"ip{'6' if ':' in address else ''} daddr {address} " for address in addresses] or [""]
    refusals = (f"{target}tcp dport @port tcp flags & (syn | ack) == syn reject with tcp reset" for target in targets)
    return "\n".join(
        (
            f"add table inet {TABLE}",
            f"delete table inet {TABLE}",
            f"table inet {TABLE} {{",
            f"set port {{ type inet_service; flags timeout; elements = {{ {port} timeout {seconds}s }}; }}",
            "chain input { type filter hook input priority -10;",
            *refusals,
            "}",
            "}",
        )
    )


@contextmanager
def divert_clients(task: Task, member: MemberState, connect: Callable[[], object]) -> Iterator[str]:
    """Divert the member's clients while the block runs. Yield an empty string, or why the host cannot divert them.

    The host ends the diversion by itself if the controller dies: see ssh/finally.sh.

    Args:
        task: the Nornir task.
        member: the host's member.
        connect: opens a new connection to the member. The diversion does not close this connection.

    Raises:
        RemoteError: a script could not be run.
    """
    host = task.host
    config = task.nornir.config
    port = member.client_port
    addresses = client_addresses(member)
    seconds = member.maintenance_seconds
    sources = " or ".join(f"src [{address}]" if ":" in address else f"src {address}" for address in addresses)
    sockets = f"sport = :{port}" + (f" and ( {sources} )" if sources else "")
    script = load_scripts("ssh/finally.sh", "apply/data/diversion.sh", sockets=sockets)
    listed = run_script(host, config, f"{script}\nlist", deadline=DEADLINE_SECONDS, purpose=PURPOSE, check=False)
    client_list = listed.stdout.decode(errors="replace").strip()
    connect()
    if listed.exit_status:
        yield f"the host has no {client_list or 'working ss'}"
        return
    variables = load_scripts(
        rules=nftables_rules(addresses, port, seconds), table=TABLE, known=client_list, seconds=seconds
    )
    channel, line = start_script(
        host, config, f"{variables}\n{script}\ndivert", deadline=DEADLINE_SECONDS, purpose=PURPOSE
    )
    with closing(channel):
        try:
            yield "" if line == b"diverted" else line.decode(errors="replace")
        finally:
            with suppress(OSError):  # The script has already exited, or exits when its session ends.
                channel.shutdown_write()
                channel.status_event.wait(DEADLINE_SECONDS)
