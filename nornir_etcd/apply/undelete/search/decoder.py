"""Starts a temporary API server and etcd beside the real ones, to decode stored values.

The temporary API server has the same binary and encryption configuration as the real one. So it knows every built-in
kind of that release, and the keys stay on the host. The temporary etcd gets only the values to decode. Both accept only
the certificate of this run, and the hosts remove them when the SSH session ends.
"""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.apply.temporary_etcd import on_controller
from nornir_etcd.apply.temporary_etcd.scratch import ScratchDirectory
from nornir_etcd.apply.undelete.api import READY_PATH, ApiServerAccess, KubernetesClient
from nornir_etcd.apply.undelete.search.decoding import Decoder
from nornir_etcd.deployment.runtimes.identity import FIND_APISERVER, LAUNCH, LAUNCHED_ROOT
from nornir_etcd.etcd.urls import TEMPORARY_PEER_URL, url_host
from nornir_etcd.etcd_client.tls import client_context
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.objects import Body, ObjectId
from nornir_etcd.ssh.result import last_lines
from nornir_etcd.ssh.run import start_script
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.ssh.upload import UPLOAD_FOLDER
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

if TYPE_CHECKING:
    from nornir.core.configuration import Config
    from nornir.core.inventory import Host

    from nornir_etcd.apply.undelete.search.control_plane import ControlPlane
    from nornir_etcd.model.member_state import MemberState

START_SECONDS = 120.0
LIFE_SECONDS = 4 * 3600
"""The time after which a host stops the temporary servers even if SSH hangs. Searching large backups takes minutes."""
MEMORY_KIB = {"etcd": 128 * 1024, "kube-apiserver": 512 * 1024}
"""The memory that must be available on the host for each temporary server."""
_WORK = "undelete"
_MAX_STDERR_BYTES = 4096
_LOOPBACK = "127.0.0.1"
_WITHOUT_KMS = "&".join(f"exclude=kms-provider{suffix}" for suffix in ("s", *(f"-{number}" for number in range(10))))
"""The query that excludes KMS plugins from /readyz. A plugin that is down affects only the values that need it."""
_ETCD_FLAGS = (
    *on_controller.MEMBER_FLAGS,
    *on_controller.client_tls_flags("."),
    # etcd would make a relative path absolute, and its user may not enter the parent folders.
    "--data-dir=/proc/self/cwd/data",
    f"--listen-peer-urls={TEMPORARY_PEER_URL}",
    "--max-request-bytes=33554432",
    "--unsafe-no-fsync",  # The temporary etcd shares the disk with a member.
    "--heartbeat-interval=20",
    "--election-timeout=100",
)
_APISERVER_FLAGS = (
    f"--bind-address={_LOOPBACK}",
    "--secure-port=@PORT@",
    "--advertise-address=192.0.2.1",  # This address (RFC 5737) is not used, but must not be loopback.
    "--endpoint-reconciler-type=none",
    "--cert-dir=.",
    "--tls-cert-file=cert.pem",
    "--tls-private-key-file=key.pem",
    "--client-ca-file=cacert.pem",
    "--anonymous-auth=false",
    "--authorization-mode=AlwaysAllow",
    "--etcd-cafile=cacert.pem",
    "--etcd-certfile=cert.pem",
    "--etcd-keyfile=key.pem",
    "--etcd-compaction-interval=0",
    "--service-account-issuer=nornir-etcd",
    "--service-account-key-file=cert.pem",
    "--service-account-signing-key-file=key.pem",
    "--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook,ValidatingAdmissionPolicy",
    "--enable-priority-and-fairness=false",
    "--watch-cache=false",
)
_ENCRYPTION = "--encryption-provider-config="


class _Program(NamedTuple):
    """A running server (etcd or kube-apiserver) of which a temporary second process is started."""

    name: str
    find: str  # the shell command that prints the PID of the running process
    flags: list[str]


def plain_object(name: ObjectId, value: bytes) -> Body | None:
    """Parse a custom object that is stored as plain JSON; return None if the value needs an API server to decode it."""
    with suppress(ValueError):
        body = json.loads(value) if value.startswith(b"{") else None
        if body and name.is_custom:
            return dict(body)
    return None


@contextmanager
def start_decoder(plane: ControlPlane, host: Host, member: MemberState, config: Config) -> Iterator[Decoder]:
    """Start the temporary etcd and API server, and yield a `Decoder` once they answer.

    Args:
        plane: the host of the real API server.
        host: a host on which etcd runs; if possible, the API server's host.
        member: the member on `host`.
        config: Nornir's configuration.

    Raises:
        NornirEtcdError: a temporary server does not start.
    """
    address = _LOOPBACK if host is plane.host else member.address
    with ExitStack() as stack:
        scratch = stack.enter_context(ScratchDirectory(0))
        files = on_controller.write_one_day_certificates(scratch.folder, address)
        urls = [f"--{kind}-client-urls=https://{url_host(address)}:@PORT@" for kind in ("listen", "advertise")]
        program = _Program("etcd", member.paths.find_member, [*_ETCD_FLAGS, *urls])
        etcd_port = stack.enter_context(_run_second_process(host, config, files, program))
        flags = [*_APISERVER_FLAGS, f"--etcd-servers=https://{url_host(address)}:{etcd_port}"]
        flags += [flag.replace(_ENCRYPTION, f"{_ENCRYPTION}{LAUNCHED_ROOT}/") for flag in plane.flags]
        program = _Program("kube-apiserver", FIND_APISERVER, flags)
        port = stack.enter_context(_run_second_process(plane.host, config, files, program))
        target = stack.enter_context(closing(Tunnel(host, config))).listen(address, etcd_port)
        etcd = stack.enter_context(on_controller.connect_when_ready(files, target, timeout=START_SECONDS))
        context = client_context()
        context.load_verify_locations(files["cacert"])
        context.load_cert_chain(files["cert"], files["key"])
        tunnel = stack.enter_context(closing(Tunnel(plane.host, config)))
        api = stack.enter_context(
            closing(KubernetesClient(ApiServerAccess(plane.host.name, _LOOPBACK, port, context), tunnel))
        )
        _await_ready(api)
        yield Decoder(api, etcd, plane.prefix)


@contextmanager
def _run_second_process(host: Host, config: Config, files: dict[str, str], program: _Program) -> Iterator[int]:
    """Run a second process of a program on a host, and yield its port."""
    values = {
        "folder": f"{UPLOAD_FOLDER}/decoder-{secrets.token_hex(4)}",
        "seconds": LIFE_SECONDS,
        "kibibytes": MEMORY_KIB[program.name],
        "find": program.find,
    }
    functions = load_scripts("ssh/failing.sh", *LAUNCH, "apply/undelete/search/decoder.sh", work=_WORK, **values)
    certificates = [Path(files[name]).read_text() for name in ("cacert", "cert", "key")]
    script = "\n".join([functions, shell_call("serve", program.name, *certificates, *program.flags)])
    channel, port = start_script(
        host, config, script, deadline=START_SECONDS, purpose=f"start a temporary {program.name}"
    )
    try:
        yield int(port)
    finally:
        with suppress(OSError, EOFError):  # If the session has ended, so has the script.
            channel.shutdown_write()
        channel.status_event.wait(START_SECONDS)  # The script exits once it has removed its files.
        reason = last_lines(channel.recv_stderr(_MAX_STDERR_BYTES)) if channel.exit_status > 0 else ""
        channel.close()
        if reason:  # The script's error explains why the server has not answered.
            raise StepFailed(reason.rpartition(f"{_WORK}: ")[2], host=host.name, remedy="run the same command again")


def _await_ready(api: KubernetesClient) -> None:
    """Wait until the temporary API server has created its default objects, which could overwrite values to decode."""
    end = time.monotonic() + START_SECONDS
    while not api.get(READY_PATH).is_ok and not api.get(f"{READY_PATH}?{_WITHOUT_KMS}").is_ok:
        if time.monotonic() > end:
            remedy = "check the host's load, and that a KMS plugin runs, with the same socket as in the container"
            raise StepFailed("the temporary API server did not become ready", host=api.host, remedy=remedy)
        time.sleep(0.2)
