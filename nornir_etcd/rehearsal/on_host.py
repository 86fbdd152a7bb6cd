"""Restores a snapshot into a temporary etcd on a host, from the image of the backup's member.

An etcd that runs there is not disturbed: the temporary one has its own folder, container and port. It listens on
127.0.0.1 and only accepts the certificate of this run.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.backups.manifest import BackupManifest
from nornir_etcd.etcd.versions import ETCDUTL, has_feature, parse_version
from nornir_etcd.exceptions import BackupError
from nornir_etcd.forms import FORMS
from nornir_etcd.forms.static_pod import StaticPod
from nornir_etcd.images.blob import local_file
from nornir_etcd.images.provide import provide
from nornir_etcd.rehearsal import temporary_etcd
from nornir_etcd.runtimes import Runtime, runtime
from nornir_etcd.runtimes.base import PULL_DEADLINE
from nornir_etcd.runtimes.systemd import Systemd
from nornir_etcd.settings import Settings
from nornir_etcd.ssh.run import run_script, start_script
from nornir_etcd.ssh.script import load_scripts, shell_call
from nornir_etcd.ssh.transfer import FOLDER, upload
from nornir_etcd.ssh.tunnel import Tunnel

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.rehearsal.workplace import Workplace

RESERVE = 1024**3
"""Bytes that stay free on the host."""
_PURPOSE = "test-restore the backup"
_LIST_DEADLINE = 30.0


@contextmanager
def etcd_on_host(  # noqa: PLR0913, PLR0917 - host, backup and its file
    host: Host, config: Config, settings: Settings, manifest: BackupManifest, place: Workplace, snapshot: Path
) -> Iterator[MultiEndpointEtcd3Client]:
    """Restore a snapshot on a host, and yield a connection to the temporary etcd. Remove everything at the end.

    If the controller dies, the host removes it as soon as it notices that the session has ended.

    Args:
        host: the host.
        config: Nornir's configuration.
        settings: of the cluster. etcd_snapshot_timeout limits the restore, and the start of etcd.
        manifest: of the backup.
        place: a private folder on the controller.
        snapshot: the file in it.

    Raises:
        BackupError: the image is unknown.
        RemoteError: the host has too little space, or cannot restore the snapshot.
    """
    runtime = _runtime_on(host, settings.container_runtime)
    timeout = settings.etcd_snapshot_timeout
    _provide_image(host, config, runtime, manifest, settings.etcd_programs)
    source = local_file(snapshot)
    room = 2 * source.size + temporary_etcd.WAL_SIZE + RESERVE
    uploaded = upload(host, config, source, room=room, purpose=_PURPOSE, tell=lambda _: None)
    files = temporary_etcd.one_day_certificates(place.folder)
    script = _serve_script(runtime, manifest, uploaded, files, timeout)
    channel, port = start_script(host, config, script, deadline=2 * timeout + 60, purpose=_PURPOSE)
    try:
        with (
            closing(Tunnel(host, config)) as tunnel,
            temporary_etcd.connected(files, tunnel.listen("127.0.0.1", int(port)), timeout=timeout) as client,
        ):
            yield client
    finally:
        channel.shutdown_write()
        channel.status_event.wait(timeout)  # until everything is removed
        channel.close()


def _runtime_on(host: Host, default: str) -> Runtime:
    """Return the runtime of a host, which may not belong to a cluster."""
    if FORMS.get(host.get("etcd_deploy_mode"), StaticPod).has_programs:
        return Systemd("etcd.service", runtime(default))
    name = str(host.get("container_runtime", default))
    return runtime(name if name in {"containerd", "docker"} else default)


def _provide_image(
    host: Host, config: Config, runtime: Runtime, manifest: BackupManifest, programs: str | None
) -> None:
    if not manifest.image:
        remedy = "unset etcd_rehearsal_host to restore it on the controller"
        raise BackupError("it does not name the image of its member", remedy=remedy)
    listed = run_script(host, config, runtime.list_images(), deadline=_LIST_DEADLINE, purpose=_PURPOSE).stdout
    if manifest.image in runtime.parse_digests(listed.decode(errors="replace")):
        return
    if isinstance(runtime, Systemd):
        provide(host, config, manifest.image, programs)
    else:
        run_script(host, config, runtime.pull(manifest.image), deadline=PULL_DEADLINE, purpose=_PURPOSE)


def _serve_script(
    runtime: Runtime, manifest: BackupManifest, snapshot: str, files: dict[str, str], timeout: int
) -> str:
    token = secrets.token_hex(4)
    folder = f"{FOLDER}/rehearsal-{token}"
    etcd = f"etcd-{token}"
    run = partial(runtime.run, manifest.image)
    member = [*temporary_etcd.MEMBER_FLAGS, f"--data-dir={folder}/data"]
    tool = "etcdutl" if has_feature(parse_version(manifest.etcd_version), ETCDUTL) else "etcdctl"
    restore = run(f"restore-{token}", [folder], tool, "snapshot", "restore", f"{folder}/etcd.db", *member)
    flags = [f"--{kind}-client-urls=https://127.0.0.1:PORT" for kind in ("listen", "advertise")]
    flags += [*temporary_etcd.client_tls_flags(folder), "--logger=zap", "--listen-peer-urls=unix://localhost:2"]
    serve = run(etcd, [folder], "etcd", *member, *flags, f"--quota-backend-bytes={manifest.quota}")
    certificates = [Path(files[name]).read_text() for name in ("cacert", "cert", "key")]
    values = {"work": "rehearsal", "folder": folder, "snapshot": snapshot, "seconds": timeout}
    functions = load_scripts("ssh/failing.sh", "rehearsal/on_host.sh", **values)
    return "\n".join([functions, shell_call("serve", restore, serve, runtime.kill(etcd), *certificates)])
