"""The page of everything that is written: on hosts, in etcd, and on the controller. Paths and modes are the code's."""

from __future__ import annotations

import posixpath
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from docs.generator.markdown import blocks, code, codes, table
from docs.generator.settings import default_settings
from nornir_etcd.apply.data.diversion import TABLE
from nornir_etcd.apply.hosts.turn_marker import TURN_MARKERS
from nornir_etcd.apply.nodes.marker import MARKER
from nornir_etcd.apply.temporary_etcd.host_scripts import MEMORY_FOLDER_PREFIX
from nornir_etcd.backups.catalogue import night_path
from nornir_etcd.backups.workspace_key import PRIVATE_KEY, PUBLIC_KEYS
from nornir_etcd.deployment.modes.systemd import ETCD_BINARY
from nornir_etcd.deployment.runtimes.base import TRIAL_PREFIX
from nornir_etcd.deployment.runtimes.systemd import RELEASES_FOLDER
from nornir_etcd.engine import nights
from nornir_etcd.images.programs import KEPT_DAYS
from nornir_etcd.model import paths
from nornir_etcd.model.backup_manifest import Backup
from nornir_etcd.model.history import HISTORY_FILE
from nornir_etcd.model.node import CORDON_ANNOTATION
from nornir_etcd.model.own_keys import DIAGNOSE_KEY, LOCK_KEY, RESTARTING_KEY
from nornir_etcd.model.running import LOCK_FOLDER
from nornir_etcd.pki.store_content import TRUST
from nornir_etcd.signers.store import BACKUP_DUE, BUNDLE
from nornir_etcd.ssh import upload
from nornir_etcd.ssh.push import STAGED_PREFIX

INTRODUCTION: Final = """
# Files on hosts and on the controller

This page lists what nornir-etcd creates or changes. Paths are those of the default [settings](settings.md). `TIME` is a
time in UTC, such as `20260102T030405Z`. To clear a host, set `etcd_member: absent` and run `members apply`.

In a cluster that another tool built, certificates, keys and manifests keep their paths, modes and owners. nornir-etcd
edits them in place, including a unit's drop-ins, its environment file and etcd's configuration file.
"""
HEADER: Final = ("path", "mode", "purpose", "removed")
CLEARED: Final = "when the host is cleared"
BY_YOU: Final = "by you"
AFTER_STEP: Final = "when the step ends"
POD: Final = paths.layout(default_settings())
SERVICE: Final = paths.layout(default_settings().model_copy(update={"etcd_deploy_mode": "systemd"}))
Row = tuple[str, int | None, str, str]
"""Path, mode (None: it has none of its own), purpose, and when it is removed."""


def _certificates() -> list[Row]:
    apiserver = "Client certificate for an API server on the host. If etcd has an intermediate CA, every host has one."
    unless_used = "by you; with `intermediate` and no API server, when the host is cleared"
    return [
        (POD.etcd, paths.DIRECTORY_MODE, "etcd's certificate files. Its container sees no others.", CLEARED),
        (f"{POD.etcd}/..data", None, "Link to the folder with the present files. One rename switches all.", CLEARED),
        (POD.certificate, paths.CERTIFICATE_MODE, "The member's certificate, for both ports.", CLEARED),
        (POD.key, paths.KEY_MODE, "Its private key.", CLEARED),
        (POD.trusted_ca, paths.CERTIFICATE_MODE, "The CAs that etcd trusts.", CLEARED),
        *(
            (path, None, f"Link to `{target}`, at the Ansible role's path.", CLEARED)
            for path, target in POD.links.items()
        ),
        (f"{POD.ca_dir}/NAME{STAGED_PREFIX}*", paths.KEY_MODE, "Copy of a file that such a link has replaced.", BY_YOU),
        (
            POD.ca,
            paths.CERTIFICATE_MODE,
            "The cluster's CA, if the host lacks it and etcd's certificates chain to it.",
            BY_YOU,
        ),
        (POD.apiserver_certificate, paths.CERTIFICATE_MODE, apiserver, unless_used),
        (POD.apiserver_key, paths.KEY_MODE, "Its private key.", unless_used),
        (POD.former_cas[0], paths.CERTIFICATE_MODE, "A CA file that had expired or was wrong.", BY_YOU),
        (
            f"{POD.etcd}{paths.REMOVED_INFIX}TIME",
            paths.DIRECTORY_MODE,
            "Another tool's keys, from a cleared host.",
            BY_YOU,
        ),
    ]


def _manifests() -> list[Row]:
    mode = paths.MANIFEST_MODE
    apiserver = posixpath.basename(POD.apiserver_manifest)
    not_put_back = "A stopped manifest that was not put back: its member has no data, or another manifest exists."
    return [
        (POD.pod, mode, "The manifest of the static Pod.", CLEARED),
        (POD.former, mode, "The last manifest that the member ran with, for a rollback.", f"{CLEARED}, if it is ours"),
        (
            f"{POD.former}-TIME",
            mode,
            "An older manifest, one that did not start, or that of the other deploy mode.",
            BY_YOU,
        ),
        (POD.taken_out, None, "The manifest, during the seconds of a restart.", AFTER_STEP),
        (
            POD.stopped,
            None,
            "The manifest, while `restore`, `recover` or a retirement has stopped etcd.",
            "when that ends",
        ),
        (f"{POD.stopped}-TIME", None, not_put_back, BY_YOU),
        (POD.moving, None, "The manifest, while the member moves to a service.", "when the move ends"),
        (POD.cleared, None, "Another tool's manifest from a cleared host, for its owner and mode.", BY_YOU),
        (POD.roles_manifest, mode, "The manifest of the Ansible role, which `deploy` has replaced.", BY_YOU),
        (POD.apiserver_manifest, None, "Edited: the API server's etcd endpoints and certificate files.", "never"),
        (f"{POD.staging}/{apiserver}{STAGED_PREFIX}TIME", mode, "The API server's manifest before each edit.", BY_YOU),
        (POD.apiserver_mark, mode, "Shows that its endpoints have yet to follow new members.", "when that is done"),
        (POD.apiserver_stopped, None, "The API server's manifest, during `restore` or `recover`.", "when that ends"),
        (f"{POD.apiserver_stopped}-TIME", None, "That manifest, if another one has taken its place.", BY_YOU),
    ]


def _service() -> list[Row]:
    kept = (
        "The unit before its last change. `.former-TIME`, `.stopped`, `.stopped-TIME`, `.moving` and `.cleared` are as "
        "for a manifest."
    )
    return [
        (SERVICE.unit, SERVICE.definition_mode, "The unit. It is enabled.", CLEARED),
        (SERVICE.former, paths.MANIFEST_MODE, kept, f"{CLEARED}, if it is ours"),
        (SERVICE.condition, paths.UNIT_MODE, "Keeps the service from starting beside the Pod.", "when the move ends"),
        (ETCD_BINARY, 0o755, "etcd. `etcdctl` and `etcdutl` are beside it.", BY_YOU),
        (
            f"{RELEASES_FOLDER}/RELEASE",
            None,
            "The programs of each release, so that a member can be rolled back.",
            BY_YOU,
        ),
    ]


def _data() -> list[Row]:
    removed = "The data of a removed, repaired or retired member."
    replaced = "Data before a restore or recovery. Also removed data, if the data directory is a link or mount point."
    return [
        (POD.data, paths.DIRECTORY_MODE, "The data directory.", f"renamed {CLEARED}"),
        (POD.guard, paths.DIRECTORY_MODE, "etcd's data. The member cannot start without it.", "only with `--purge`"),
        (f"{POD.data}{paths.REMOVED_INFIX}TIME", None, removed, BY_YOU),
        (f"{POD.guard}{paths.REMOVED_INFIX}TIME", None, replaced, BY_YOU),
        (f"{POD.guard}{paths.PURGED_INFIX}TIME", None, "Data that `--purge` is deleting.", AFTER_STEP),
        (f"{POD.data}/.restoring-*", None, "A snapshot that is being restored.", AFTER_STEP),
        (
            f"{POD.guard}{paths.RESTORED_INFIX}*",
            None,
            "Restored data that is not in use yet.",
            "renamed to `member`, or by `--abort`",
        ),
        (f"{POD.guard}{paths.REPLACED_INFIX}*", None, "The former data, during a restore.", "renamed when that ends"),
        (f"{POD.data}/.replay-*", None, "A copy of the data, on which `recover` replays the WAL.", AFTER_STEP),
        (
            f"{POD.data}/.replay-*.revision",
            0o600,
            "The lost cluster's last revision, if etcd has no revision bump.",
            "when the recovery ends",
        ),
        (
            f"{POD.data}/{paths.REHEARSAL_PREFIX}*",
            None,
            "A copy of the data, on which an upgrade is rehearsed.",
            AFTER_STEP,
        ),
        (
            POD.defragmenting,
            None,
            "The database of a stopped member, while it is defragmented.",
            "after its start",
        ),
    ]


def _temporary() -> list[Row]:
    stale = f"after use; if incomplete, by an upload {upload.STALE_DAYS} days later"
    return [
        (
            f"{LOCK_FOLDER}/lock",
            0o600,
            "The host's lock (`flock`). It names the run that holds it.",
            "by a reboot",
        ),
        (HISTORY_FILE, 0o600, "The records of runs, for `history`. Its format is 1.", "its older half, above 512 KiB"),
        (MARKER, 0o600, "Names the runbook that has cordoned the host's node.", "when that runbook uncordons it"),
        (f"{TURN_MARKERS}/*", 0o600, "Names a runbook whose tasks have not passed here.", "when they pass"),
        (POD.divergence, 0o644, "The IDs of the members that a comparison found to differ.", "never"),
        (f"{upload.UPLOAD_FOLDER}/*.part", 0o600, "An upload: an image, programs or a snapshot.", stale),
        (
            f"{upload.UPLOAD_FOLDER}/decoder-*",
            0o700,
            "The temporary etcd and API server of `undelete`.",
            "after reading",
        ),
        (f"{upload.UPLOAD_FOLDER}/rehearsal-*", 0o711, "A test restore on `etcd_rehearsal_host`.", "when that ends"),
        (f"{MEMORY_FOLDER_PREFIX}-*", 0o711, "A test restore. Only the member's user can read it.", "when that ends"),
        (f"/run/{TRIAL_PREFIX}*", 0o700, "The settings and the log of a trial start.", "when that ends"),
        (
            f"{STAGED_PREFIX}*",
            None,
            "A file that is being written, near its target.",
            "when it is renamed to the target",
        ),
        ("*.nornir-etcd-copy", None, "A file that is being moved to another file system.", "when it is renamed"),
        (
            "/run/nornir-etcd-v2store.*",
            0o700,
            "Links for the check for v2 data, before an upgrade.",
            "after that check",
        ),
    ]


def _other() -> list[tuple[str, str, str]]:
    return [
        (
            f"the key {code(LOCK_KEY.decode())} in etcd",
            "The lock of a run, or a hold of `safe-to-stop`.",
            "when the run ends, the hold is released, or its lease expires",
        ),
        (
            f"the key {code(RESTARTING_KEY.decode())} in etcd",
            "The members that a run is restarting, so that `verify` does not take them for an outage.",
            "with that run's lock",
        ),
        (
            f"the key {code(DIAGNOSE_KEY.decode())} in etcd",
            "The load of `diagnose --write`.",
            "when the run ends, or its lease expires",
        ),
        (
            f"the nftables table {code(f'inet {TABLE}')}",
            "Rejects a member's clients while it is defragmented (`etcd_divert_clients`).",
            f"{AFTER_STEP}; if it stays, it stops rejecting by itself",
        ),
        (
            "the ConfigMap `kubeadm-config`",
            "Edited: etcd's image tag, endpoints or address of the metrics. Only `--update-kubeadm-config` adds them.",
            "never",
        ),
        (
            f"a node's cordon, and its annotation {code(CORDON_ANNOTATION)}",
            "Set by a runbook that [drains the node](../how-to/reboot.md#drain-nodes-in-a-runbook).",
            "when the host is back",
        ),
        (f"the user and group {code(SERVICE.user)}", "They run the service (`etcd_user`).", BY_YOU),
        ("images in the container runtime", "Pulled or loaded for a member.", BY_YOU),
        ("temporary containers", "They run etcd's tools, test restores and upgrade rehearsals.", AFTER_STEP),
    ]


def _controller() -> dict[str, str]:
    certs = "certs/CLUSTER"
    backup = Backup("CLUSTER", datetime(2026, 1, 1, tzinfo=UTC))
    store = default_settings().etcd_backup_store
    files = {
        backup.archive(encrypted=False): "A backup. If its database is encrypted, its name ends in `.age`.",
        backup.manifest: "Its manifest. A backup without one is unfinished.",
        backup.mark: "Shows that it may have [wrong data](../incidents/different-data.md).",
        backup.proof: "The result of its last successful test restore.",
        backup.failure: "The last error with which it could not be restored.",
        backup.order: "The older backups that have later dates, if a clock was wrong.",
        night_path(backup.cluster): "The record of the last run of `nightly`, for `verify`.",
    }
    return {
        codes(["config.yaml", "inventory/"]): "Nornir's configuration and your hosts. `init` and `adopt` write them.",
        codes(["templates/", "runbooks/", "notebooks/", "schedule/"]): "Files for you to change. `init` writes them.",
        code("known_hosts"): "The SSH keys of the hosts, from `hosts trust` or `adopt`.",
        code("nornir.log"): "The log. It is left out if it may not be written.",
        code(f"{nights.FOLDER}/"): "A copy of each cluster's record of `nightly`, in case the store fails.",
        code(
            ".gitignore"
        ): "Keeps keys, backups and logs out of Git. Commands add the secret files that settings name.",
        code(PRIVATE_KEY): "The age key that decrypts the CAs and keys in backups. Its mode must be 0600.",
        code(PUBLIC_KEYS): "Its public half, and any further keys for which these files are encrypted.",
        code(f"{certs}/"): "`generate_certs_dir`. Its mode must be 0700, and that of its keys 0600.",
        codes([f"{certs}/ca.pem", "ca-key.pem"]): "The cluster's CA. `ca.crt` and `ca.key` are read too.",
        codes([f"{certs}/client.pem", "client-key.pem"]): "The controller's client certificate.",
        codes([f"{certs}/members/", "apiservers/"]): "What this copy has issued for members and API servers. Once "
        "it is installed, you can delete it. `NAME.replaces` names the certificate that it was issued to replace.",
        code(f"{certs}/former-TIME/"): "The CAs and certificates that were there before others were imported.",
        code("ca/CLUSTER.json"): "The CAs that a team shares, if `etcd_shared_ca_dir` is `ca`. Its format is 1.",
        code(f"{certs}/authorities/NAME/"): "A CA for etcd alone. It stays when it is no longer trusted.",
        code(f"{certs}/{TRUST}"): "Which CA signs, and which ones are trusted.",
        code(f"{certs}/{BUNDLE}"): "The old and the new CA, during a rotation.",
        code(f"{certs}/{BACKUP_DUE}"): "Names the new CA of a rotation, until the rotation has saved its backup.",
        code(f"{certs}/.lock"): "Keeps two runs from writing certificates at once.",
        **{code(f"{store}/{path.replace(backup.id, 'TIME')}"): text for path, text in files.items()},
        code(f"{store}/CLUSTER/*.start"): "Records that `deploy`, `restore` or `recover` has started a cluster.",
        code(f"{store}/etcd-CLUSTER-TIME-rev*.db"): "A snapshot of the task `save_snapshot`.",
        code("~/.cache/nornir-etcd/programs/"): f"Programs for services. Removed after {KEPT_DAYS} days without use.",
        code("~/.cache/nornir-etcd/"): "Also has the downloads of the lab. You can delete the whole cache.",
        code("$TMPDIR/nornir-etcd-*"): "Private folders for tunnels and test restores. Removed after the run.",
        code("~/.local/share/nornir-etcd/"): "The script of `--install-completion`, which `.bashrc` or `.zshrc` reads.",
        code("~/.config/fish/completions/nornir-etcd.fish"): "The same for fish.",
    }


def _table(rows: Sequence[Row]) -> str:
    return table(HEADER, [(code(path), f"{mode:04o}" if mode else "", *texts) for path, mode, *texts in rows])


def page() -> str:
    """Return the page."""
    return blocks(
        INTRODUCTION,
        "## Certificates",
        _table(_certificates()),
        "## Manifests",
        "Copies stay outside the folder `manifests`, because the kubelet runs every file in it.",
        _table(_manifests()),
        "## Service",
        "With `etcd_deploy_mode: systemd`:",
        _table(_service()),
        "## Data",
        "Former data is renamed, and stays until you delete it. Only `members apply --purge` deletes a member's data.",
        _table(_data()),
        "## Locks and temporary files",
        _table(_temporary()),
        "## Other changes",
        table(["what", "purpose", "removed"], _other()),
        "## On the controller",
        "Relative paths are in the workspace. [Settings](settings.md#which-backups-are-deleted) shows when backups are "
        "deleted.",
        table(["path", "purpose"], _controller().items()),
    )
