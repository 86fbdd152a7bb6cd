"""Every command, in the order in which it is timed: each row leaves what the next ones need."""

from __future__ import annotations

from fnmatch import fnmatchcase
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.commands import manual, programs
from benchmarks.commands import preparations as prepare
from benchmarks.commands.cases import KUBEADM, LARGE, MANY, PODS, SMALL
from benchmarks.commands.row import Row

if TYPE_CHECKING:
    from collections.abc import Sequence

ONCE = (SMALL,)
"""For a command whose work depends on no cluster."""
BY_DATA = (SMALL, LARGE)
BY_HOSTS = (SMALL, PODS, MANY)
BY_ALL = (SMALL, LARGE, PODS, MANY)
IMPORTS = "verify, only its imports"
_KERNELS = Path(__file__).parents[2] / "runbooks/kernels.py"
_KEEP_ONE = "--set etcd_backup_keep_last=1 " + " ".join(
    f"--set etcd_backup_keep_{period}=0" for period in ("hourly", "daily", "weekly")
)
_FRAGMENTED = {"etcd_fragmentation_warning_bytes": str(prepare.FREE_BYTES)}

_START = (
    Row(
        "deploy, first",
        BY_HOSTS,
        function="deploy",
        step="start-member",
        before=prepare.empty_hosts,
        after=prepare.fill_clusters,
        needs_clusters=False,
    ),
    Row("deploy, again", BY_HOSTS, long_in=(MANY,), function="deploy"),
    Row("init", ONCE, "new", before=prepare.remove_new_workspace),
    Row(
        "adopt",
        (SMALL, PODS),
        "root@{address} --key {key} --directory new --yes",
        long_in=(PODS,),
        function="adopt",
        arguments={"hosts": "root@{address}", "key": "{key}", "directory": "new"},
        before=prepare.remove_new_workspace,
    ),
    Row(
        "hosts trust",
        (SMALL, MANY),
        "--config new/config.yaml --yes",
        by_hand=manual.scan_host_keys,
        before=prepare.forget_host_keys,
    ),
)
_READING = (
    Row("verify", BY_ALL, function="verify", by_hand=manual.read_hosts),
    Row(IMPORTS, ONCE, program=programs.only_imports),
    Row(
        "verify --check cert",
        BY_HOSTS,
        function="verify",
        arguments={"check": "cert"},
        by_hand=manual.read_certificates,
    ),
    Row("verify --no-ssh", BY_HOSTS, function="verify", arguments={"ssh": False}, by_hand=manual.endpoint_health),
    Row("certs status", BY_HOSTS, long_in=(PODS, MANY), function="certs_status", by_hand=manual.read_certificates),
    Row("members status", BY_HOSTS, long_in=(PODS, MANY), function="members_status", by_hand=manual.member_list),
    Row("members plan", BY_HOSTS, long_in=(PODS, MANY), function="members_plan"),
    Row(
        "safe-to-stop",
        BY_HOSTS,
        "node-1",
        long_in=(PODS,),
        function="safe_to_stop",
        arguments={"host": "node-1"},
        by_hand=manual.endpoint_health,
        by_hand_in=(SMALL, PODS),
    ),
    Row("history", (SMALL, MANY), function="history"),
    Row("diagnose --duration 5s", BY_HOSTS, long_in=(PODS, MANY), function="diagnose", arguments={"duration": "5s"}),
    Row("usage", (SMALL, LARGE, MANY), long_in=(MANY,), function="usage", by_hand=manual.snapshot_save),
    Row("run, kernels.py", (SMALL, MANY), f"'{_KERNELS}'", long_in=(MANY,)),
    Row("report show", (SMALL, MANY), "after.json", long_in=(MANY,), before=prepare.save_reports),
    Row("report diff", (SMALL, MANY), "before.json after.json", long_in=(MANY,), before=prepare.save_reports),
    Row("report schema", ONCE),
    Row("checks", ONCE),
)
_BACKUPS = (
    Row("backup create", BY_ALL, long_in=(PODS, MANY), function="backup", by_hand=manual.snapshot_save),
    Row("backup list", (SMALL, MANY), long_in=(MANY,), before=prepare.save_backup),
    Row(
        "backup check",
        (SMALL, LARGE, MANY),
        long_in=(MANY,),
        by_hand=manual.snapshot_status,
        by_hand_in=BY_DATA,
        before=prepare.save_backup,
    ),
    Row(
        "backup check --rehearse",
        BY_ALL,
        long_in=(PODS, MANY),
        by_hand=manual.snapshot_restore,
        by_hand_in=(SMALL, LARGE, PODS),
        before=prepare.save_backup,
    ),
    Row(
        "usage --from",
        BY_DATA,
        "newest",
        function="usage",
        arguments={"source": "newest"},
        by_hand=manual.snapshot_status,
        before=prepare.save_backup,
    ),
    Row("nightly", BY_ALL, long_in=(PODS, MANY), function="nightly", step="prove-backup"),
    Row(
        "backup prune",
        (SMALL, MANY),
        _KEEP_ONE,
        long_in=(MANY,),
        before=prepare.keep_old_backups,
        after=prepare.check_pruned,
    ),
)
_IMAGES = (
    Row("images list", (PODS,)),
    Row(
        "images push",
        (PODS,),
        "--from images --set etcd_version={later}",
        before=prepare.save_archive,
        program=programs.with_registry,
    ),
    Row(
        "images load",
        (PODS, MANY),
        "--from images --set etcd_version={later}",
        long_in=(MANY,),
        before=prepare.remove_image,
        after=prepare.check_image,
    ),
)
_CHANGES = (
    Row(
        "move-leader",
        (SMALL, PODS),
        "--to {follower}",
        long_in=(PODS,),
        function="move_leader",
        arguments={"leader": "{follower}"},
        by_hand=manual.move_leader,
        step="make-leader",
        before=prepare.choose_follower,
    ),
    Row(
        "certs, a lost client certificate",
        BY_HOSTS,
        long_in=(PODS, MANY),
        function="certs",
        step="issue-client",
        before=prepare.lose_client_certificates,
    ),
    Row(
        "certs renew --force",
        BY_HOSTS,
        long_in=(PODS, MANY),
        function="certs_renew",
        arguments={"force": True},
        step="issue-certificate",
    ),
    Row(
        "certs rotate-ca",
        BY_ALL,
        "--force --clients-trust-new --clients-use-new",
        long_in=(LARGE, PODS, MANY),
        function="certs_rotate_ca",
        arguments={"force": True, "clients_trust_new": True, "clients_use_new": True},
        step="retire-ca",
    ),
    Row(
        "upgrade",
        BY_ALL,
        "--to {release} --set etcd_programs={programs}",
        long_in=(LARGE, PODS, MANY),
        function="upgrade",
        arguments={"to": "{release}", "overrides": {"etcd_programs": "{programs}"}},
        step="upgrade-member",
        before=prepare.choose_other_release,
        after=prepare.note_release,
    ),
    Row(
        "maintain, defragments",
        BY_ALL,
        f"--set etcd_fragmentation_warning_bytes={prepare.FREE_BYTES}",
        long_in=(LARGE, PODS, MANY),
        function="maintain",
        arguments={"overrides": _FRAGMENTED},
        by_hand=manual.defragment,
        step="defragment",
        before=prepare.fragment,
    ),
    Row(
        "members apply, a lost disk",
        BY_ALL,
        "--yes",
        long_in=(LARGE, MANY),
        function="members_apply",
        arguments={"repair": True},
        step="promote-member",
        before=prepare.lose_one_disk,
        after=prepare.check_keys,
    ),
)
# These commands take one cluster at a time, so the number of hosts does not change their work.
_DISASTERS = (
    Row(
        "recover, two lost disks",
        (SMALL, LARGE, PODS),
        "--confirm {cluster}",
        long_in=(LARGE, PODS),
        function="recover",
        arguments={"confirm": "{cluster}"},
        step="rebuild-data",
        before=prepare.lose_quorum,
        after=prepare.check_keys,
    ),
    Row(
        "restore",
        (SMALL, LARGE, PODS),
        "--backup newest --confirm {cluster}",
        long_in=(LARGE, PODS),
        function="restore",
        arguments={"backup": "newest", "confirm": "{cluster}"},
        by_hand=manual.restore,
        by_hand_in=(SMALL,),  # The part --restore compares the two with a large database.
        step="restore-data",
        before=prepare.write_after_backup,
        after=prepare.check_keys,
    ),
)
_KUBERNETES = (
    Row(
        f"undelete, {prepare.DELETED_OBJECTS} objects",
        (KUBEADM,),
        "{namespace} --confirm {cluster}",
        function="undelete",
        arguments={"objects": "{namespace}", "confirm": "{cluster}"},
        step="create-objects",
        before=prepare.delete_namespace,
        after=prepare.check_namespace,
    ),
    Row(
        "restore, a control plane",
        (KUBEADM,),
        "--backup newest --confirm {cluster}",
        function="restore",
        arguments={"backup": "newest", "confirm": "{cluster}"},
        step="restore-data",
        before=prepare.write_object_after_backup,
        after=prepare.check_object_is_gone,
    ),
    Row(
        "apiservers",
        (KUBEADM,),
        "--accept-downtime",
        function="apiservers",
        arguments={"accept_downtime": True},
        step="replace-etcd-servers",
        before=prepare.add_former_member,
    ),
)
_LAB = (
    Row("lab status", ONCE, "--name {lab}"),
    Row("lab ssh", ONCE, "--name {lab} node-1 true"),
    Row("lab up", ONCE, "--name {spare_lab}", before=prepare.remove_spare_lab),
    Row("lab down", ONCE, "--name {spare_lab}", before=prepare.create_spare_lab),
)
ROWS = (*_START, *_READING, *_BACKUPS, *_IMAGES, *_CHANGES, *_DISASTERS, *_KUBERNETES, *_LAB)


def matching(patterns: Sequence[str]) -> list[Row]:
    """Return the rows whose names match a glob, with or without their remarks."""
    return [
        row
        for row in ROWS
        if any(fnmatchcase(name, pattern) for pattern in patterns for name in (row.name, row.name.partition(",")[0]))
    ]
