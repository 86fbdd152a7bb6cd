"""Opens a gRPC connection to a member. The caller supplies the certificate files and the address.

Nornir's connection `etcd` is `nornir_etcd.etcd_client.plugin.EtcdOfHost`, which looks up both for a host.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes

from nornir_etcd.etcd.transport import MODES_WITH_CERT_FILES, Tls
from nornir_etcd.etcd.urls import CLIENT_PORT, url_host
from nornir_etcd.exceptions import InventoryError, PkiError
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import keys, pem
from nornir_etcd.util import textfile
from nornir_etcd.util.quantities import SECOND, parse_seconds

if TYPE_CHECKING:
    import grpc
    from etcd3 import Etcd3Client

    from nornir_etcd.ssh.tunnel import TunnelSocket


LOOKAHEAD_BYTES = 4 * 1024 * 1024
"""Maximum unread bytes of a gRPC stream in memory. This is enough for 1 Gbit/s with a round trip of 30 ms."""
CONNECTION_NAME = "etcd"
DEFAULT_TIMEOUT_SECONDS = 5.0
"""The time limit for calls of the etcd3 client's own methods; the same as etcdctl's --command-timeout."""
CONNECT_TIMEOUT_SECONDS = 2.0
"""Seconds for one connection attempt with TCP and TLS; the same as etcdctl's --dial-timeout."""

FILES_REMEDY = "run `nornir-etcd certs`, or correct connection_options.etcd.extras"
"""The remedy for an unusable certificate or key file."""
EXTRAS = ("cacert", "cert", "connect_timeout", "key", "port", "server_name", "target", "timeout", "tls")
FILE_EXTRAS = ("cacert", "cert", "key")

# gRPC prints each failed handshake to stderr, in the middle of the report. The call's error already has the relevant
# part. gRPC reads this variable once, at its first use. It is set here and not in `open`, because changing the
# environment is not thread-safe.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")


@dataclass(frozen=True)
class HostFile:
    """A certificate or key that was read from a host. In the extras, it stands in place of a path."""

    host: str
    path: str
    content: bytes = field(repr=False)

    def __str__(self) -> str:
        return f"{self.host}:{self.path}"


PemFile = str | HostFile


class Etcd:
    """A gRPC channel to one etcd member.

    The channel is lazy: `open` only reads the certificate files. The first call connects. After a restart of etcd, the
    next call connects again within 0.2 s.
    """

    connection: Etcd3Client
    relay: TunnelSocket | None = None

    def open(self, hostname: str | None, *_: object, extras: dict[str, Any] | None = None, **__: object) -> None:
        """Create the client. Nornir's other arguments (user, password, port, platform) are for SSH and are ignored.

        Args:
            hostname: address of the member. The served certificate must contain it.
            extras:
                cacert: path of the CA certificates that must have signed the member's certificate.
                cert, key: paths of the client certificate and its key; both or none.
                tls: as the variable etcd_client_tls. `none` (plain HTTP) and `auto` (any certificate is accepted) take
                    no files. Otherwise `cacert` is required.
                port: client port, by default 2379.
                target: a gRPC target to dial instead of hostname and port, such as `unix:/run/tunnel.sock`.
                server_name: the name that the served certificate must contain, instead of the host in the target.
                timeout: seconds for calls of the client's own methods, by default 5; also limits the time to connect.
                connect_timeout: seconds for one connection attempt, by default 2.

        Raises:
            InventoryError: an option is missing, unknown or of the wrong type.
            PkiError: a file is missing, unreadable or not PEM, or key and certificate do not match.
            RemoteError: with `tls: auto`, there is no folder for a socket.
        """
        # Nornir loads every connection plugin at start. So gRPC and etcd3 (0.1 s of CPU) are imported only here.
        from etcd3 import Endpoint, MultiEndpointEtcd3Client  # noqa: PLC0415

        host = hostname or ""
        options = _parse_timeouts(extras or {})
        _check_extras(host, options)
        timeout = float(options.get("timeout", DEFAULT_TIMEOUT_SECONDS))
        target = options.get("target") or f"{url_host(host)}:{options.get('port', CLIENT_PORT)}"
        connect_timeout = float(options.get("connect_timeout", min(timeout, CONNECT_TIMEOUT_SECONDS)))
        credentials = (
            channel_credentials(host, options) if options.get("tls", "mutual") in MODES_WITH_CERT_FILES else None
        )
        if options.get("tls") == "auto":
            from nornir_etcd.etcd_client.relay import open_unverified_relay  # noqa: PLC0415 - few clusters need it

            self.relay = open_unverified_relay(target, connect_timeout)
            target = self.relay.target
        # etcd3 joins host and port with a colon again, so this works with any gRPC target, including `unix:/path`.
        name, port = target.rpartition(":")[::2]
        channel = _channel_options(connect_timeout, options.get("server_name"))
        # Without time_retry=0, the client would not use the endpoint for 300 s after one failure.
        endpoint = Endpoint(name, port, secure=credentials is not None, creds=credentials, time_retry=0, opts=channel)
        self.connection = MultiEndpointEtcd3Client(endpoints=[endpoint], timeout=timeout)

    def close(self) -> None:
        """Close the channel and all its calls."""
        self.connection.close()
        if self.relay is not None:
            self.relay.close()
            self.relay = None


def _parse_timeouts(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of the extras in which timeouts such as `5s` are converted to seconds."""
    texts = {name: text for name in ("timeout", "connect_timeout") if isinstance(text := options.get(name), str)}
    return {**options, **{name: float(time) for name, text in texts.items() if (time := parse_seconds(text, SECOND))}}


def _check_extras(host: str, options: dict[str, Any]) -> None:
    """Check the extras, and report all problems at once."""
    label = f"{host or 'host'}: connection_options.etcd.extras"
    problems = [
        f"{label}.{key} is not an option; the options are {', '.join(EXTRAS)}" for key in options if key not in EXTRAS
    ]
    problems += [
        f"{label}.{key}: expected a positive number, found {options[key]!r}"
        for key, kinds in (("port", int), ("timeout", (int, float)), ("connect_timeout", (int, float)))
        if key in options and not (isinstance(options[key], kinds) and options[key] > 0)
    ]
    tls = options.get("tls", "mutual")
    if tls not in get_args(Tls):
        problems.append(f"{label}.tls: expected one of {', '.join(get_args(Tls))}, found {tls!r}")
    elif tls in MODES_WITH_CERT_FILES and not options.get("cacert"):
        problems.append(f"{label}.cacert is missing: the path of the CA certificate of etcd")
    elif tls not in MODES_WITH_CERT_FILES and (files := [name for name in FILE_EXTRAS if options.get(name)]):
        problems.append(f"{label}: expected no files with tls: {tls}, found {', '.join(files)}; remove either")
    if bool(options.get("cert")) != bool(options.get("key")):
        problems.append(f"{label}: only one of cert and key is set; set both or neither")
    if not host and not options.get("target"):
        problems.append(f"{label}: neither a hostname nor a target to connect to")
    if problems:
        raise InventoryError(*problems)


def _channel_options(connect_timeout: float, server_name: str | None) -> list[tuple[str, int | str]]:
    """Return the gRPC channel arguments (names in grpc's include/grpc/impl/channel_arg_names.h)."""
    options: list[tuple[str, int | str]] = [
        ("grpc.enable_http_proxy", 0),  # Otherwise, the calls would go to the environment's https_proxy.
        ("grpc.use_local_subchannel_pool", 1),  # A new channel must not reuse a failed or outdated connection.
        ("grpc.initial_reconnect_backoff_ms", 100),  # Reconnect soon after a restart of etcd.
        ("grpc.max_reconnect_backoff_ms", 150),
        # Despite its name, this is the maximum time for a connection attempt (MIN_CONNECT_TIMEOUT in grpc's
        # doc/connection-backoff.md). 100 ms would interrupt TLS handshakes with a busy member.
        ("grpc.min_reconnect_backoff_ms", int(connect_timeout * 1000)),
        # Limit how much gRPC buffers if a snapshot arrives faster than it is stored. By default, the limit grows with
        # the measured bandwidth.
        ("grpc.http2.bdp_probe", 0),
        ("grpc.http2.lookahead_bytes", LOOKAHEAD_BYTES),
        # The thread that reads a stream also receives it (grpc.experimental.ChannelOptions). A snapshot has a message
        # for every 32 KiB, and passing each between two threads takes over a third of the CPU time of receiving it.
        ("SingleThreadedUnaryStream", 1),
    ]
    if server_name:
        options.append(("grpc.ssl_target_name_override", server_name))
    return options


def channel_credentials(host: str, files: Mapping[str, PemFile]) -> grpc.ChannelCredentials:
    """Read and check the certificate files, and return gRPC's credentials.

    gRPC itself would report an unusable file later, and only as "lame client channel".

    Args:
        host: the host's name, for errors.
        files: the paths, under the key `cacert`, and under `cert` and `key` if there is a client certificate.

    Raises:
        PkiError: a file is missing, unreadable or not PEM, or key and certificate do not match.
    """
    import grpc  # noqa: PLC0415 - see Etcd.open

    cacert, _ = load_pem_file(host, files["cacert"], _read_certificates)
    if not files.get("cert"):
        return grpc.ssl_channel_credentials(cacert)
    cert, public = load_pem_file(host, files["cert"], _read_certificates)
    key, public_of_key = load_pem_file(host, files["key"], _read_key)
    if public_of_key != public:
        problem = f"file {files['key']} is not the key of the certificate {files['cert']}"
        raise PkiError(problem, host=host, remedy=FILES_REMEDY)
    return grpc.ssl_channel_credentials(cacert, key, cert)


def _read_certificates(text: bytes) -> tuple[bytes, PublicKeyTypes]:
    """Return the certificates, and the public key of the first one."""
    try:
        return certificates.only_certificates(text), certificates.load_certificate(text).public_key()
    except (ValueError, UnsupportedAlgorithm) as error:
        raise PkiError("certificate", expected="a supported type of key", found=str(error)) from error


def _read_key(text: bytes) -> tuple[bytes, PublicKeyTypes]:
    """Return the private key, and its public key."""
    return usable_private_key(text), keys.public_key_of(text)


def usable_private_key(text: bytes) -> bytes:
    """Return the first private key in a PEM text. Raise PkiError if it has a format that TLS libraries cannot read."""
    key = keys.first_key(text)
    if keys.CFSSL_ED25519 in key:
        remedy = "remove the word Ed25519 from its first and last line"
        raise PkiError("private key", expected="BEGIN PRIVATE KEY", found="cfssl's own format", remedy=remedy)
    if not key or b"ENCRYPTED" in key:
        keys.load_key(key)  # This raises an error that explains the problem.
    return key


def load_pem_file[T](host: str, path: PemFile, load: Callable[[bytes], T]) -> T:
    """Read a certificate or key file, convert it to PEM, and return the result of `load` for that text.

    Raises:
        PkiError: the file is missing or unreadable, or `load` refuses its content.
    """
    try:
        content = path.content if isinstance(path, HostFile) else textfile.read_bytes(Path(path).expanduser())
        return load(pem.to_pem(content, str(path)))
    except OSError as error:
        reason = error.strerror or str(error)
        raise PkiError(f"file {path} cannot be read", host=host, found=reason, remedy=FILES_REMEDY) from error
    except PkiError as error:
        error.host = host
        error.thing = f"file {path}"
        error.remedy = error.remedy or FILES_REMEDY
        error.found = pem.describe_unloadable(content) or error.found
        raise
