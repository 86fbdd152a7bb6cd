"""Reads which encryption keys the API servers have, and how a sample of the values in etcd is encrypted.

The keys stay on the hosts. Only their names and salted fingerprints reach the controller.
"""

import secrets
from collections.abc import Iterator, Sequence
from functools import partial
from http import HTTPStatus
from urllib.parse import quote

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.encryption import IDENTITY, KMS, Encryption, encryption_of
from nornir_etcd.etcd.encryption_counts import SECRETS, EncryptionCount
from nornir_etcd.etcd.urls import url_host
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.sample import read_encryption_header, sample_keys
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.encryption import EncryptionState, NoConfigFile, ServerKeys, StoredValue, hosts_lacking_key
from nornir_etcd.model.encryption_config import MAX_BYTES, EncryptionConfig, EncryptionKey, parse_config
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.apiserver.reliance import apiserver_on
from nornir_etcd.plan.apiserver.storage import storing_servers
from nornir_etcd.ssh.result import last_lines
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call
from nornir_etcd.util.threads import ThreadPool

EXIT_NO_FILE = 66
"""The exit status of encryption_config.sh if the file does not exist."""
ASK_SECONDS = 3
"""Time limit for one request to an API server."""
MAX_EXAMPLES = 10
"""Maximum number of example values from the last test restore that are read again from the live cluster."""
MAX_PARALLEL_READS = 10
"""Maximum number of values that are read from etcd at the same time."""
MAX_REQUESTED_SECRETS = 6
"""Maximum number of Secrets that are requested from each API server."""
ABSENT_SECRET = "kube-system/nornir-etcd-absent"  # noqa: S105 - the name of a Kubernetes Secret
"""A Secret that does not exist. If it gets status 404, a 500 for another Secret is not caused by a failure of etcd."""


def observe_encryption(nr: Nornir, state: ClusterState, counts: Sequence[EncryptionCount]) -> EncryptionState | None:
    """Return the API servers' keys and a sample of values; None if no API server on the hosts uses the cluster.

    Args:
        nr: Nornir with the hosts of the cluster.
        state: the cluster's state.
        counts: the numbers of values by resource and encryption key, from the last test restore.
    """
    servers = read_keys(nr, state)
    if not servers:
        return None
    sample = _read_sample(nr, state, servers, counts)
    secrets_by_host = (
        {} if isinstance(sample, Unknown) else {server.host: _secrets_to_request(server, sample) for server in servers}
    )

    def try_decryption(task: Task) -> dict[str, bool]:
        return _request_secrets(task, state.member(task.host.name), secrets_by_host[task.host.name])

    answers = run_on_hosts(
        nr, try_decryption, lambda *_: {}, [host for host, values in secrets_by_host.items() if values]
    )
    return EncryptionState(tuple(server._replace(answers=answers.get(server.host, {})) for server in servers), sample)


def read_keys(nr: Nornir, state: ClusterState) -> tuple[ServerKeys, ...]:
    """Return the API servers that use the cluster, with the names and fingerprints of their encryption keys.

    Only hosts whose API server has an EncryptionConfiguration are contacted.
    """
    servers = {server.host: server for server in storing_servers(state)}
    salt = secrets.token_hex(16)

    def read_server_keys(task: Task) -> ServerKeys:
        server = servers[task.host.name]
        script = config_script(server.path, salt)
        purpose = "read the API server's encryption configuration"
        timeout = state.member(server.host).settings.etcd_host_timeout
        with add_timeout_remedy():
            done = run_script(task.host, task.nornir.config, script, deadline=timeout, purpose=purpose, check=False)
        if done.exit_status:
            reason = NoConfigFile if done.exit_status == EXIT_NO_FILE else Unknown
            return server._replace(config=reason(last_lines(done.stderr) or f"exit status {done.exit_status}"))
        try:
            config, changed_at = parse_output(done.stdout)
        except ValueError as error:
            return server._replace(config=Unknown(str(error)))
        return server._replace(config=config, is_outdated=_is_outdated(state.member(server.host), changed_at))

    unread = [host for host, server in servers.items() if server.config == NOT_READ]
    results = run_on_hosts(nr, read_server_keys, lambda host, reason: servers[host]._replace(config=reason), unread)
    return tuple((servers | results).values())


def config_script(path: str, salt: str) -> str:
    """Return the script that prints an EncryptionConfiguration with fingerprints in place of its keys.

    Fingerprints can only be compared if they were made with the same salt.
    """
    return load_scripts("observe/encryption_config.sh", path=path, salt=salt, limit=MAX_BYTES)


def parse_output(output: bytes) -> tuple[EncryptionConfig, int]:
    """Parse the output of `config_script` into an EncryptionConfiguration and the time at which its file changed.

    The configuration has fingerprints instead of keys. The time is in Unix seconds, by the host's clock.

    Raises:
        ValueError: the file is not an EncryptionConfiguration.
    """
    head, _, outline = output.decode(errors="replace").partition("\n\n")
    changed_at, *sums = head.split("\n")
    return parse_config(outline, [line.partition(" ")[0] for line in sums]), int(changed_at)


def _is_outdated(member: MemberState, changed_at: int) -> bool:
    """Return whether the API server started before its EncryptionConfiguration changed, and does not reload it."""
    apiserver = member.host.apiserver
    if not isinstance(apiserver, ApiServerState) or not isinstance(apiserver.manifest, ApiServer):
        return False
    container = apiserver.container
    is_older = container is not None and container.running and container.created_ns < changed_at * 10**9
    return is_older and not apiserver.manifest.reloads_encryption


def _read_sample(
    nr: Nornir, state: ClusterState, servers: Sequence[ServerKeys], counts: Sequence[EncryptionCount]
) -> Maybe[tuple[StoredValue, ...]]:
    """Read a sample of values from a healthy member: some of each sampled resource, and the examples in `counts`."""
    reader = next((member for member in state.members if member.name in state.healthy), None)
    if reader is None:
        return Unknown("no member is healthy")
    suspects = [row for row in counts if hosts_lacking_key(servers, row)]
    rows = (*suspects, *(row for row in counts if row.resource == SECRETS and row not in suspects))
    examples = [value for value in map(StoredValue.of, rows) if any(server.serves(value) for server in servers)]

    def read_stored_values(task: Task) -> tuple[StoredValue, ...]:
        client = etcd_client(task.host, task.nornir.config, reader)
        timeout = reader.settings.etcd_timeout
        folders = list(dict.fromkeys(_sampled_resources(servers)))
        with ThreadPool(max_workers=MAX_PARALLEL_READS) as pool:
            paths = (f"{prefix.rstrip('/')}/{resource}" for prefix, resource in folders)
            listings = pool.map(partial(sample_keys, client, timeout=timeout), paths)
            folder_by_key = {name: folder for folder, names in zip(folders, listings, strict=True) for name in names}
            folder_by_key |= {value.name: (value.prefix, value.resource) for value in examples[:MAX_EXAMPLES]}
            heads = list(pool.map(partial(read_encryption_header, client, timeout=timeout), folder_by_key))
        return tuple(
            StoredValue(prefix, resource, name, encryption_of(head), head)
            for (name, (prefix, resource)), head in zip(folder_by_key.items(), heads, strict=True)
            if head is not None
        )

    sample: Maybe[tuple[StoredValue, ...]] = run_on_hosts(nr, read_stored_values, hosts=[reader.name])[reader.name]
    return sample


def _sampled_resources(servers: Sequence[ServerKeys]) -> Iterator[tuple[str, str]]:
    """Yield the key prefix and name of each resource to sample: Secrets, and ConfigMaps if they are encrypted."""
    for server in servers:
        if server.stores(SECRETS):
            yield server.prefix, SECRETS
        if server.stores("configmaps") and set(server.keys("configmaps")) - {EncryptionKey()}:
            yield server.prefix, "configmaps"


def _secrets_to_request(server: ServerKeys, sample: Sequence[StoredValue]) -> list[StoredValue]:
    """Return the Secrets to request from an API server: the first and the last one for each encryption key.

    A key may have been replaced under the same name, so only a request shows whether the server can decrypt them.
    """
    by_key: dict[tuple[bool, Encryption], list[StoredValue]] = {}
    for value in sample:
        provider = value.encryption.provider
        is_in_doubt = provider != IDENTITY or server.is_outdated or server.lacks(value)
        if value.resource == SECRETS and server.serves(value) and provider != KMS and is_in_doubt:
            by_key.setdefault((not server.lacks(value), value.encryption), []).append(value)
    ends = (values[end] for end in (0, -1) for _, values in sorted(by_key.items()))
    return list(dict.fromkeys(ends))[:MAX_REQUESTED_SECRETS]


def _request_secrets(task: Task, member: MemberState, values: Sequence[StoredValue]) -> dict[str, bool]:
    """Request Secrets from the host's API server, and return whether it can read each. Omit unclear answers."""
    apiserver = apiserver_on(member)
    if not isinstance(apiserver, ApiServer) or not apiserver.address or not all(apiserver.kubelet_client):
        return {}
    certificate, key = apiserver.kubelet_client
    base = f"https://{url_host(apiserver.address)}:{apiserver.port}/api/v1/namespaces"
    paths = [name.split("/")[-2:] for name in (ABSENT_SECRET, *(value.name for value in values))]
    absent, *calls = (shell_call("ask", f"{base}/{quote(space)}/secrets/{quote(name)}") for space, name in paths)
    functions = load_scripts("observe/encryption_ask.sh", certificate=certificate, key=key, seconds=ASK_SECONDS)
    # If the API server refuses the certificate or cannot reach etcd, the script ends after the first request.
    script = "\n".join([functions, f'[ "$({absent})" = 404 ] || exit 0', *calls, absent, "exit 0"])
    deadline = ASK_SECONDS * (len(paths) + 2)
    done = run_script(
        task.host, task.nornir.config, script, deadline=deadline, purpose="ask the API server for Secrets"
    )
    statuses = [int(word) for word in done.stdout.split() if word.isdigit()]
    if statuses[len(values) :] != [HTTPStatus.NOT_FOUND]:
        return {}
    clear = (HTTPStatus.OK, HTTPStatus.INTERNAL_SERVER_ERROR)
    pairs = zip(values, statuses, strict=False)
    return {value.name: status == HTTPStatus.OK for value, status in pairs if status in clear}
