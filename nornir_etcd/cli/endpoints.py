"""Creates a Nornir object for `verify` without an inventory, from endpoints and their certificates only."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Defaults, Group, Groups, Host, Hosts, ParentGroups
from nornir.core.plugins.connections import ConnectionPluginRegister
from nornir.core.state import GlobalState
from nornir.plugins.runners import ThreadedRunner

from nornir_etcd.engine.groups import DEFAULT_GROUP
from nornir_etcd.engine.inventory import EndpointInventory
from nornir_etcd.etcd.transport import is_plain
from nornir_etcd.etcd.urls import CLIENT_PORT, url_host
from nornir_etcd.etcd_client.connection import CONNECTION_NAME, FILES_REMEDY, channel_credentials, load_pem_file
from nornir_etcd.exceptions import InventoryError, PkiError
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import keys
from nornir_etcd.settings.addresses import parse_endpoint
from nornir_etcd.settings.problems import InvalidValue, short_repr

_PEM_LOADERS: dict[str, Callable[[bytes], object]]
_PEM_LOADERS = {"cacert": certificates.load_all, "cert": certificates.load_certificate, "key": keys.load_key}


def nornir_for(
    endpoints: Sequence[str], *, cacert: Path | None = None, cert: Path | None = None, key: Path | None = None
) -> Nornir:
    """Return a Nornir object whose inventory is one cluster with these endpoints as its members.

    It has no SSH connections, so verify the members with `ssh=False`. You cannot deploy to them.

    Args:
        endpoints: such as `https://10.0.0.1:2379`, `10.0.0.1:2379` or `10.0.0.1`; IPv6 addresses in brackets.
            Only those with `http://` are asked without TLS.
        cacert: the CA that must have signed the members' certificates; None if they have none.
        cert: client certificate; None if etcd does not require one.
        key: its private key.

    Raises:
        InventoryError: with every problem in the endpoints and files, one line each.
    """
    files = {name: str(path) for name, path in (("cacert", cacert), ("cert", cert), ("key", key)) if path}
    texts: dict[tuple[str, int], str] = {}
    if problems := [*_endpoint_problems(endpoints, texts), *_file_problems(files, endpoints)]:
        raise InventoryError(*problems)
    group = Group(DEFAULT_GROUP)
    hosts = Hosts()
    for (address, port), text in texts.items():
        host_name = f"{url_host(address)}:{port}"
        hosts[host_name] = Host(
            host_name,
            hostname=address,
            groups=ParentGroups([group]),
            data={"deploy_name": "endpoints", "etcd_via": "direct", **_tls_variables(text, files)},
            connection_options={CONNECTION_NAME: ConnectionOptions(extras={**files, "port": port})},
            defaults=Defaults(),
        )
    inventory = EndpointInventory(hosts, Groups({DEFAULT_GROUP: group}), Defaults())
    ConnectionPluginRegister.auto_register()
    # InitNornir would do the same, but would also create a log file in the working directory.
    runner = ThreadedRunner(num_workers=len(hosts))
    return Nornir(inventory, runner=runner, config=Config(), data=GlobalState(dry_run=False))


def _tls_variables(text: str, files: Mapping[str, str]) -> dict[str, str]:
    """Return the TLS settings for an endpoint. Its peer URL is unknown, and is assumed to have the same scheme."""
    if is_plain(text):
        return {"etcd_client_tls": "none", "etcd_peer_tls": "none"}
    return {} if "cert" in files else {"etcd_client_tls": "server"}


def _endpoint_problems(endpoints: Sequence[str], texts: dict[tuple[str, int], str]) -> Iterator[str]:
    """Yield the problems of the endpoints, and add each valid endpoint to `texts`, by address and port."""
    for text in endpoints:
        try:
            address_and_port = parse_endpoint(text.strip(), CLIENT_PORT)
        except InvalidValue as unwanted:
            yield f"endpoint: {unwanted.message_for(short_repr(text))}"
            continue
        if address_and_port in texts:
            yield f"endpoint: expected each once, found {short_repr(text)} after {short_repr(texts[address_and_port])}"
        texts.setdefault(address_and_port, text)
    if not endpoints:
        yield "endpoint: pass at least one address"


def _file_problems(files: Mapping[str, str], endpoints: Sequence[str]) -> Iterator[str]:
    """Yield why the files cannot be used, or why etcd would not accept the client certificate."""
    if not files:
        return
    if endpoints and all(map(is_plain, endpoints)):
        remedy = "write https://, or pass no certificates if etcd has no TLS"
        yield f"endpoint: expected https:// together with certificates, found {short_repr(endpoints[0])}; {remedy}"
        return
    if "cacert" not in files:
        yield "cert and key: they require cacert"
        return
    if ("cert" in files) != ("key" in files):
        yield "cert and key: pass both, or neither"
        return
    checks = [partial(load_pem_file, "", path, _PEM_LOADERS[name]) for name, path in files.items()]
    faults: dict[str, None] = {}
    for check in (*checks, partial(channel_credentials, "", files)):
        try:
            check()
        except PkiError as error:
            error.remedy = error.remedy.replace(
                FILES_REMEDY, ""
            )  # That part of the remedy only applies to an inventory.
            faults[str(error)] = None
    yield from faults
    info = None
    with suppress(PkiError, KeyError):
        info = load_pem_file("", files["cert"], certificates.describe)
    now = datetime.now(tz=UTC)
    if info and not info.not_before <= now < info.not_after:
        expired = f"expired on {info.not_after:%Y-%m-%d %H:%M} UTC; renew it"
        early = f"is not valid before {info.not_before:%Y-%m-%d %H:%M} UTC; check this machine's clock"
        problem = expired if now >= info.not_after else early
        yield f"file {files['cert']}: the client certificate {problem}"
    if info and not info.allows("clientAuth"):
        yield f"file {files['cert']}: expected the usage clientAuth, found {', '.join(info.usages)}"
