"""Restores a snapshot into a temporary etcd on a host, so that the controller never runs a binary from a host.

The temporary etcd has its own folder and port. It listens on 127.0.0.1 and only accepts the certificate of this run. If
the controller dies, the host removes it as soon as it notices that the session has ended.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.apply.temporary_etcd import on_controller
from nornir_etcd.apply.temporary_etcd.host_scripts import RestoreJob, script_with_image, script_with_member_binaries
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.deployment.modes import DEPLOY_MODES
from nornir_etcd.deployment.modes.static_pod import StaticPod
from nornir_etcd.deployment.runtimes import Runtime, runtime
from nornir_etcd.deployment.runtimes.base import PULL_DEADLINE_SECONDS
from nornir_etcd.deployment.runtimes.systemd import Systemd
from nornir_etcd.etcd.log import quoted_message
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import BackupDamaged, BackupError, BackupNotTested, NornirEtcdError
from nornir_etcd.images.provide import upload_etcd_binaries
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.cluster import observe
from nornir_etcd.plan.stop_start.base import tools_of
from nornir_etcd.settings import Settings
from nornir_etcd.ssh.deadline import ProgressDeadline
from nornir_etcd.ssh.frames import FIND_DECOMPRESSOR, Codec, UploadSource, choose_codec, frames
from nornir_etcd.ssh.relay import RelayingTunnel
from nornir_etcd.ssh.run import run_script, start_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.util.shell_scripts import shell_call

if TYPE_CHECKING:
    from nornir_etcd.apply.temporary_etcd.scratch import ScratchDirectory

_PURPOSE = "test-restore the backup"
_DIAL_SECONDS = 30.0
_GRACE_SECONDS = 60
"""The controller waits this much longer than the host, which can report what has stalled."""
_PROBLEMS = {"restore": on_controller.NOT_RESTORED, "start": on_controller.NOT_STARTED}
"""The error message for each stage that on_host.sh can report as failed, by the first word of its output."""


class _SnapshotFile(NamedTuple):
    """A snapshot to upload. Its SHA-256 is known from the backup's manifest."""

    path: Path
    size: int
    sha256: str

    def pieces(self, start: int, stop: int) -> Iterator[bytes]:
        """Yield the bytes from `start` to `stop` at once, because a frame is small."""
        with file_errors(self.path), self.path.open("rb") as file:
            file.seek(start)
            yield file.read(stop - start)


@contextmanager
def restore_beside_member(  # noqa: PLR0913 - cluster, backup and its file
    nr: Nornir,
    cluster: Cluster,
    job: RestoreJob,
    scratch: ScratchDirectory,
    snapshot: Path,
    *,
    observation: ClusterObservation | None,
) -> Iterator[on_controller.RestoredEtcd]:
    """Restore a snapshot on the first suitable member host, and yield the temporary etcd. The leader is tried last.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        job: the parameters of the test restore.
        scratch: a private folder on the controller.
        snapshot: the snapshot's file in that folder.
        observation: a recent observation of the cluster; None to make one.

    Raises:
        BackupDamaged: etcd rejects the snapshot.
        BackupNotTested: no host can run the test restore.
    """
    state = cluster_state(cluster, observation or observe(nr, cluster, Fact.NONE))
    hosts_by_reason: dict[str, list[str]] = {}
    for member in sorted(state.members, key=lambda member: member.name == state.leader):
        with ExitStack() as running:
            try:
                if member.host.error is not None:
                    raise BackupError(member.host.error.reason)
                host = nr.inventory.hosts[member.name]
                functions = script_with_member_binaries(job, member.paths)
                restored = running.enter_context(
                    _upload_and_restore(host, nr.config, functions, job, scratch, snapshot)
                )
            except BackupDamaged:
                raise
            except NornirEtcdError as error:
                hosts_by_reason.setdefault(str(error).removeprefix(f"{member.name}: "), []).append(member.name)
                continue
            yield restored
            return
    reasons = "; ".join(f"{', '.join(sorted(names))}: {reason}" for reason, names in hosts_by_reason.items())
    programs = f"etcd and {tools_of(job.release)[0]} {job.release.major}.{job.release.minor}"
    remedy = f"install {programs} on this machine, or set etcd_rehearsal_host"
    raise BackupNotTested(f"no member's host can restore it ({reasons})", remedy=remedy)


@contextmanager
def restore_on_host(  # noqa: PLR0913, PLR0917 - host, backup and its file
    host: Host, config: Config, settings: Settings, job: RestoreJob, scratch: ScratchDirectory, snapshot: Path
) -> Iterator[on_controller.RestoredEtcd]:
    """Restore a snapshot on etcd_rehearsal_host, with the image in the cluster's settings.

    Raises:
        BackupDamaged: etcd rejects the snapshot.
        BackupNotTested: the image has another minor release, or the host has too little space or memory.
        NornirEtcdError: the host cannot be reached, or cannot run the image.
    """
    if parse_version(settings.etcd_version).series != job.release.series:
        problem = f"it is of etcd {job.release}, but etcd_version is {settings.etcd_version}"
        raise BackupNotTested(problem, remedy="set etcd_version to that minor release for this run")
    runtime = _host_runtime(host, settings.container_runtime)
    _provide_image(host, config, runtime, settings)
    try:
        with _upload_and_restore(
            host, config, script_with_image(job, runtime, settings.etcd_image), job, scratch, snapshot
        ) as restored:
            yield restored
    except BackupNotTested as error:
        error.remedy = "correct that, or set etcd_rehearsal_host to another host"
        raise


@contextmanager
def _upload_and_restore(  # noqa: PLR0913, PLR0917 - as above
    host: Host, config: Config, functions: str, job: RestoreJob, scratch: ScratchDirectory, snapshot: Path
) -> Iterator[on_controller.RestoredEtcd]:
    """Send a snapshot to a script of `host_scripts`, and connect to its etcd. Remove everything at the end."""
    files = on_controller.write_one_day_certificates(scratch.folder)
    certificates = [Path(files[name]).read_text() for name in ("cacert", "cert", "key")]
    source = _SnapshotFile(snapshot, job.size, job.sha256)
    deadline = ProgressDeadline(job.seconds + _GRACE_SECONDS)
    decompressor = run_script(host, config, FIND_DECOMPRESSOR, deadline=deadline, purpose=_PURPOSE).stdout
    codec = choose_codec(decompressor.decode(errors="replace").strip(), source)
    script = f"{functions}\n{shell_call('serve', *certificates, codec.command)}"
    payload = frames_with_lengths(source, codec)
    channel, line = start_script(host, config, script, deadline=deadline, purpose=_PURPOSE, payload=payload)
    try:
        port = _parse_port(line, host.name)
        with closing(RelayingTunnel(host, config)) as tunnel:
            with suppress(ConnectionRefusedError):  # Dial the port once, because gRPC would hide why it is unreachable.
                tunnel.dial("127.0.0.1", port, _DIAL_SECONDS).close()
            with on_controller.connect_when_ready(
                files, tunnel.listen("127.0.0.1", port), timeout=job.seconds
            ) as client:
                yield on_controller.RestoredEtcd(client, host.name)
    finally:
        with suppress(OSError, EOFError):  # If the session has ended, so has the script.
            channel.shutdown_write()
        channel.status_event.wait(job.seconds)  # Wait until the script has removed everything.
        channel.close()


def frames_with_lengths(source: UploadSource, codec: Codec) -> Iterator[bytes]:
    """Yield a file as `read_frames` in on_host.sh expects it."""
    for frame in frames(source, codec, 0, lambda _: None):
        yield f"{len(frame)}\n".encode()
        yield frame
    yield b"0\n"


def _parse_port(line: bytes, host: str) -> int:
    """Return the port that on_host.sh has printed, or raise the error that it has printed instead."""
    kind, _, details = line.decode(errors="replace").partition(" ")
    if kind == "port" and re.fullmatch(r"[0-9]{1,5}", details):
        return int(details)
    if kind in _PROBLEMS:
        raise on_controller.error_from_log(_PROBLEMS[kind], [details], host)
    raise BackupNotTested(quoted_message(details), host=host)


def _host_runtime(host: Host, default: str) -> Runtime:
    """Return the runtime that runs etcd on a host, from the host's variables. The host need not belong to a cluster."""
    if DEPLOY_MODES.get(str(host.get("etcd_deploy_mode")).strip(), StaticPod).uses_host_binaries:
        return Systemd("etcd.service", runtime(default))
    name = str(host.get("container_runtime", default)).strip()
    return runtime(name if name in {"containerd", "docker"} else default)


def _provide_image(host: Host, config: Config, runtime: Runtime, settings: Settings) -> None:
    image = settings.etcd_image
    timeout = settings.etcd_host_timeout
    with add_timeout_remedy():
        listed = run_script(host, config, runtime.list_images(), deadline=timeout, purpose=_PURPOSE).stdout
    if image in runtime.parse_digests(listed.decode(errors="replace")):
        return
    if isinstance(runtime, Systemd):
        upload_etcd_binaries(host, config, image, settings.etcd_programs)
    else:
        run_script(host, config, runtime.pull(image), deadline=PULL_DEADLINE_SECONDS, purpose=_PURPOSE)
