"""A stand-in for kube-apiserver in a container of a lab host. tests/kubernetes has the real one.

It behaves as the real one when etcd or its certificates change (k8s.io/apiserver,
pkg/storage/storagebackend/factory/etcd3.go, and TLSInfo of etcd's client/pkg/transport):
- the CAs of --etcd-cafile are read once, when it starts; without that file it does not start;
- certificate and key are read for each new connection; one that lasts is kept, here for 2 s;
- its port is open from the start, but answers only once it has reached etcd;
- /readyz then answers 403 until it has read its roles, and 500 until it has started (1.34.3: for 0.1 s and 1.5 s);
- it exits if it has not reached etcd 20 s after its start; later it keeps trying.
- it uses the endpoints of --etcd-servers in turn, and skips those that are down;
- a write for a client, such as the kubelet's for a mirror Pod, waits for etcd for 34 s (requestTimeoutUpperBound);
- on SIGTERM it closes its port, and ends only after --request-timeout, as it does with open watches;
- /readyz on --secure-port (HTTPS) shows whether etcd answers it; with --anonymous-auth=false only to a client with a
  certificate of --client-ca-file, and 401 to others.
Every 200 ms it writes a counter to /registry/stand-in/ADVERTISE-ADDRESS. What it does stands on its standard error, as
`apiserver.py` beside this file reads it. Other flags are taken and not looked at; mirror Pods are all its API.
"""

from __future__ import annotations

import argparse
import datetime as dt
import hashlib
import http.server
import itertools
import signal
import ssl
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

import grpc
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID
from etcd3.etcdrpc import rpc_pb2

INTERVAL = 0.2  # seconds between two writes
KEPT = 2.0  # seconds that a connection is kept
TIMEOUT = 5.0  # seconds for a write
REQUEST_TIMEOUT = 34.0  # seconds for a client's write
DIAL_TIMEOUT = 20.0  # seconds in which etcd must have answered first
STARTING = (403, 500)  # each for INTERVAL
CERT_DIRECTORY = Path("/var/run/kubernetes")  # default of --cert-dir


def say(text: str) -> None:
    """Write a line of the log."""
    sys.stderr.write(f"{' '.join(text.split())}\n")
    sys.stderr.flush()


def digest(content: bytes) -> str:
    """Tell contents apart in the log."""
    return hashlib.sha256(content).hexdigest()


class Storage:
    """Its client of etcd."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._options = options
        self._cas = Path(options.etcd_cafile).read_bytes()
        self._targets = [url.removeprefix("https://") for url in options.etcd_servers.split(",")]
        self._channels: dict[str, tuple[grpc.Channel, float]] = {}  # each with when it was made
        self._lock = threading.Lock()
        self.answered = 0.0
        say(f"started cafile={options.etcd_cafile} sha256={digest(self._cas)}")

    def write(self, key: str, value: str) -> int:
        """Put a key through the next endpoint that is up; return the revision."""
        with self._lock:
            self._targets.append(self._targets.pop(0))
            for target in self._targets[:-1]:
                try:
                    return self._write_to(target, key, value)
                except grpc.RpcError as error:
                    if error.code() is not grpc.StatusCode.UNAVAILABLE:
                        raise
            return self._write_to(self._targets[-1], key, value)

    def _write_to(self, target: str, key: str, value: str) -> int:
        channel, made = self._channels.pop(target, (None, 0.0))
        shown = b""
        if channel is None or time.monotonic() - made > KEPT:
            if channel is not None:
                channel.close()
            shown = Path(self._options.etcd_certfile).read_bytes()
            private = Path(self._options.etcd_keyfile)
            credentials = grpc.ssl_channel_credentials(self._cas, private.read_bytes(), shown)
            options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
            channel = grpc.secure_channel(target, credentials, options)
            made = time.monotonic()
        put = channel.unary_unary(
            "/etcdserverpb.KV/Put",
            request_serializer=rpc_pb2.PutRequest.SerializeToString,
            response_deserializer=rpc_pb2.PutResponse.FromString,
        )
        try:
            answer = put(rpc_pb2.PutRequest(key=key.encode(), value=value.encode()), timeout=TIMEOUT)
        except grpc.RpcError:
            channel.close()
            raise
        self._channels[target] = channel, made
        if shown:
            say(f"connected cafile sha256={digest(self._cas)} certificate sha256={digest(shown)}")
        self.answered = time.monotonic()
        return int(answer.header.revision)

    def write_patiently(self, key: str) -> bool:
        """Put a key for a client; return whether etcd has answered in time."""
        end = time.monotonic() + REQUEST_TIMEOUT
        while time.monotonic() < end:
            with suppress(grpc.RpcError, OSError):
                return bool(self.write(key, ""))
            time.sleep(INTERVAL)
        return False


def listen(options: argparse.Namespace, storage: Storage, starting: list[int]) -> http.server.HTTPServer:
    """Open its port, with a certificate of its own as the real one makes if it has none.

    As long as `starting` has a status, the first one is the answer of /readyz.
    """

    class Handler(http.server.BaseHTTPRequestHandler):
        timeout = 5

        def do_GET(self) -> None:
            is_ready = 0 < time.monotonic() - storage.answered < KEPT
            status = next(iter(starting.copy()), 200 if self.path == "/readyz" and is_ready else 500)
            self.send_response(status if options.anonymous_auth == "true" or self.connection.getpeercert() else 401)
            self.end_headers()

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self._write(201)

        def do_DELETE(self) -> None:
            self._write(200)

        def _write(self, status: int) -> None:
            status = status if storage.write_patiently(f"/registry/stand-in{self.path}") else 504
            say(f"answered {self.command} {self.path}: {status}")
            self.send_response(status)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "kube-apiserver")])
    now = dt.datetime.now(dt.UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
    certificate = builder.not_valid_before(now).not_valid_after(now + dt.timedelta(days=1)).sign(key, hashes.SHA256())
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    ) + certificate.public_bytes(serialization.Encoding.PEM)
    CERT_DIRECTORY.mkdir(parents=True, exist_ok=True)
    own = CERT_DIRECTORY / "apiserver.pem"
    own.touch(mode=0o600)
    own.write_bytes(pem)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(own)
    if options.client_ca_file:
        context.load_verify_locations(options.client_ca_file)
        context.verify_mode = ssl.CERT_OPTIONAL
    server = http.server.ThreadingHTTPServer(("", options.secure_port), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    return server


def main() -> None:
    """Write until told to stop."""
    ending = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: ending.set())
    parser = argparse.ArgumentParser(prog="kube-apiserver", allow_abbrev=False)
    for name in ("advertise-address", "etcd-cafile", "etcd-certfile", "etcd-keyfile", "etcd-servers"):
        parser.add_argument(f"--{name}", required=True)
    parser.add_argument("--secure-port", type=int, default=6443)
    parser.add_argument("--request-timeout", default="60s")
    parser.add_argument("--anonymous-auth", default="true")
    parser.add_argument("--client-ca-file")
    options, _ = parser.parse_known_args()
    try:
        storage = Storage(options)
    except OSError as error:
        sys.exit(f"cannot start: {error}")
    starting = list(STARTING)
    server = listen(options, storage, starting)
    serving = threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True)
    began = time.monotonic()
    for number in itertools.takewhile(lambda _: not ending.is_set(), itertools.count(1)):
        try:
            revision = storage.write(f"/registry/stand-in/{options.advertise_address}", str(number))
            if serving.ident is None:
                serving.start()
                for _ in STARTING:
                    time.sleep(INTERVAL)
                    starting.pop(0)
            say(f"wrote {number} revision={revision}")
        except (grpc.RpcError, OSError) as error:
            reason = f"{error.code().name} {error.details()}" if isinstance(error, grpc.RpcError) else str(error)
            say(f"failed {number}: {reason}")
            if not storage.answered and time.monotonic() - began > DIAL_TIMEOUT:
                sys.exit(f"cannot start: etcd did not answer within {DIAL_TIMEOUT:g} s: {reason}")
        time.sleep(INTERVAL)
    if serving.ident is None:
        return
    server.shutdown()
    server.server_close()
    say("ending")
    time.sleep(float(options.request_timeout.removesuffix("s")))


if __name__ == "__main__":
    main()
