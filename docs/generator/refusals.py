"""The page of the refusals. A test compares its codes with those in the source."""

from __future__ import annotations

from typing import Final

from docs.generator.markdown import blocks, code, table

INTRODUCTION: Final = """
# Refusals

A command refuses what is not safe, and prints one line for each reason, with what to do. In a
[report](report.md#refusalreport), `refusals` has these lines, and `refused` has their parts in the same order. A step
that was refused just before its start has the parts in its own field `refusal`.

```python
if any(refusal.code == "lock.held" for refusal in report.clusters[0].refused):
    print("another run works on this cluster")
```

Codes are stable. The texts are not, and each may be empty. If a check refuses a change, the code is that of its
[finding](findings.md).
"""
CODES: Final = {
    "Quorum and cluster": {
        "quorum.none": "No quorum answers, or no member returns its status and the member list.",
        "quorum.lost": "Too few voters would remain for a quorum.",
        "cluster.absent": "The inventory describes another tool's cluster, but its hosts have no etcd.",
        "cluster.differing_lists": "The members disagree about who is a member.",
        "cluster.no_inventory": "Only endpoints are known, and the command needs an inventory.",
        "cluster.retiring": "All members are absent, so only `members apply` changes the cluster.",
        "cluster.unfinished": "Another command's work must be finished first. The remedy names that command.",
        "cluster.unwell": "The cluster is not healthy enough for maintenance.",
        "links.parted": "The remaining voters do not reach each other.",
        "links.shut_out": "The member could not connect to its peers again after a restart.",
        "leader.unfit": "There is no healthy leader, or no healthy successor.",
        "leader.cuts_off": "The new leader does not reach all voters.",
    },
    "Access": {
        "host.unreadable": "A host could not be read over SSH.",
        "host.not_root": "The SSH user is not root, and did not get root with sudo.",
        "facts.unread": "The safety checks were asked without the facts that they need. This is a bug of nornir-etcd.",
        "runtime.silent": "The host's container runtime does not answer.",
        "etcd.denied": "etcd refuses the controller.",
        "etcd.unreachable": "The controller cannot ask the members. The cluster may be healthy.",
        "tls.not_mutual": "The command needs mutual TLS on both ports.",
    },
    "Your own runbooks": {
        "turn.done_but_down": "A host counts as done, but its member or API server is down, or would not start again.",
        "turn.other_down": "Another host does not serve, and the runbook may have caused that.",
        "turn.not_passed": "Your tasks have not passed on another member. Run them there, or pass `--skip-unfinished`.",
        "runbook.incomplete": "The runbook has stopped, skipped a member, or not asked for steps that were due.",
        "drain.no_access": "The host is a Kubernetes node, but kubectl cannot read or identify that node.",
        "drain.bare_pod": "A drain would delete a Pod that no controller replaces.",
        "drain.empty_dir": "A drain would delete the data in a Pod's emptyDir volume.",
    },
    "Locks": {
        "lock.held": "Another run holds the cluster's lock.",
        "lock.hold": "Somebody has a hold from `safe-to-stop`.",
        "lock.failed": "A lock could not be taken.",
        "lock.lost": "The lock was lost during the run.",
    },
    "Confirmations": {
        "confirm.certificates": "A CA would be signed again, or an issuer would change. Confirm with `--yes`.",
        "confirm.downtime": "etcd would be down for a while. Confirm with `--accept-downtime`.",
        "confirm.clients": "A cluster would be retired while clients are connected. Confirm with `--accept-clients`.",
        "confirm.empty": "A cluster that has backups or retired data would start empty. Confirm with `--accept-empty`.",
        "confirm.loss": "Data or a last backup would be missing. Follow the steps, or pass `--accept-loss`.",
        "confirm.new_ca": "etcd would get a new CA. Bring its key back, or confirm with `--accept-new-ca`.",
        "confirm.no_margin": "One more failure would stop the cluster. Confirm with `--accept-no-margin`.",
        "confirm.repair": "A member would lose its data and join again. Confirm with `--yes`.",
        "confirm.revert": "Settings from a commit that you lack would be undone. Pull, or pass `--accept-revert`.",
        "confirm.runbook": "Your runbook has a question, and nobody can be asked. Confirm with `--yes`.",
        "confirm.restore": "Data would be replaced, objects created, or a cluster retired. Pass `--confirm CLUSTER`.",
    },
    "Selection and plan": {
        "selection.partial": "The change needs more hosts than you have selected.",
        "selection.possible": "The hosts that could be read can be changed alone. The remedy has the command.",
        "plan.differs": "The changes are not those of `--plan`.",
        "plan.outdated": "The host has changed since the plan was made.",
        "runbook.order": "Your runbook names a task in the wrong place, or one that the command does not have.",
        "plan.stops_serving": "With the new settings, the cluster would "
        "[stop serving](../concepts/guarantees.md#would-the-cluster-still-serve).",
        "plan.no_progress": "A step that was carried out is needed again.",
    },
    "Machines and API servers": {
        "machine.no_return": "etcd would not start after a reboot.",
        "machine.other_etcd": "Another etcd cluster needs this machine.",
        "apiserver.last": "The last API server that is known to be ready would stop.",
        "apiserver.unknown": "It is unknown whether an API server runs on the host.",
        "apiserver.manifest": "An API server runs, but its manifest was not found.",
        "kubeadm.config": "kubeadm's configuration cannot be updated.",
    },
    "State of a member": {
        "member.unhealthy": "A member does not answer, and the command needs all members to answer.",
        "member.may_serve": "No quorum is known, but the member may be serving clients.",
        "member.overdue": "A member still runs with an older manifest than the one on its host.",
        "member.unprovable": "The controller could not check the member's health after its start.",
        "member.no_start": "The trial start of a new member has failed.",
        "member.no_return": "etcd would not start again, or its start would harm the cluster.",
        "member.masked": "The member's unit is masked.",
        "member.read_only": "Something else starts this member, so nornir-etcd cannot.",
    },
    "Membership": {
        "member.joining": "A member has not finished joining.",
        "member.learner": "The member is a learner, and the command needs a voter.",
        "member.last": "The last member cannot be removed.",
        "member.moved": "The member list and the inventory have different addresses for the member.",
        "member.not_listed": "The host is in the inventory, but not in etcd's member list.",
        "member.unlisted": "A member is in etcd's member list, but not in the inventory.",
        "member.taken": "Another member has the name or the peer URL.",
        "member.unbindable": "The host lacks an address at which etcd would listen.",
        "retirement.in_use": "An API server uses the cluster that is to be retired, or may use it.",
        "retirement.purge": "`--purge` does not apply to a whole cluster.",
    },
    "Data": {
        "data.foreign": "The data directory has something other than this member's data.",
        "data.copy": "The data directory has a copy of another member's data.",
        "data.obsolete": "The data is that of a removed member, or of a replaced cluster.",
        "data.lost": "The member has lost its data, or a part of it.",
        "data.unmounted": "The data directory belongs on a disk that is not mounted.",
        "data.damaged": "etcd cannot start on the member's data.",
        "data.divergent": "A member has [other data](../incidents/different-data.md) than the others.",
        "data.corrupt": "etcd has raised the alarm CORRUPT, or its alarms cannot be read.",
        "data.unreadable": "A member's data cannot be read.",
        "data.elsewhere": "The member's data is not in `etcd_data_dir`. See "
        "[Move the data to its own disk](../incidents/slow.md#move-the-data-to-its-own-disk).",
        "data.unclaimed": "The data may belong to another tool's etcd, which does not run.",
        "data.owner": "Another user owns the data, so etcd could not read it.",
    },
    "Files, flags and images": {
        "file.link": "A certificate to replace is a link that root does not own.",
        "file.missing": "The member's manifest or unit is missing.",
        "file.unreadable": "The flags in a manifest or unit cannot be read.",
        "file.unwritable": "A file of the plan cannot be written.",
        "file.uneditable": "A file cannot be edited safely.",
        "flag.rejected": "etcd would not start with a flag.",
        "metrics.address": "etcd could not listen at `etcd_metrics_address`: the host lacks it, or the port is taken.",
        "image.differs": "The same tag is not the same image on all hosts.",
    },
    "Who runs etcd": {
        "origin.process": "Something other than the expected kubelet or unit has started etcd.",
        "origin.runtime": "etcd runs in a different container runtime from `container_runtime`.",
        "origin.tool": "Another tool has written the manifest, and the cluster was not adopted.",
        "origin.mismatch": "A variable does not match the adopted member.",
        "origin.address": "`etcd_address` is not the address in the member's peer URL.",
        "origin.forwarded": "etcd's port is forwarded to a container or another machine.",
        "role.not_taken_over": "The member still has the Ansible role's setup. Run `deploy` first.",
        "role.allowed_names": "The role's members accept only certain names, and would reject the new certificates.",
        "move.impossible": "The member cannot be moved to the other `etcd_deploy_mode`.",
        "move.pending": "The move to the other `etcd_deploy_mode` must come first.",
    },
    "Certificates": {
        "ca.expired": "A CA has expired, and this command does not sign it again.",
        "ca.not_loaded": "etcd or an API server still runs with a CA that was replaced.",
        "ca.missing": "The controller lacks etcd's CA, or [its key](../how-to/replace-ca.md#if-the-key-is-lost).",
        "ca.no_key": "The private key of the CA is missing.",
        "ca.cannot_sign": "The CA cannot sign the certificates of the plan.",
        "ca.other": "The host and the controller have different CAs.",
        "ca.outdated": "The CA was rotated from another copy of the workspace.",
        "ca.setting": "`etcd_ca` does not match the CA that etcd uses.",
        "certificate.address": "The new certificate would lack the member's address.",
        "certificate.due": "Certificates must be renewed before the upgrade.",
        "certificate.expired": "A peer certificate has expired, so a stopped member could not connect again.",
        "rotation.foreign": "The CA of another tool's cluster is not rotated.",
        "rotation.shared_ca": "`etcd_ca: cluster` asks for the CA of Kubernetes, which is never replaced.",
        "rotation.drift": "A manifest differs from the inventory. Run `deploy` first.",
    },
    "Releases and upgrades": {
        "version.bad": "The release has a [known fault](releases.md#releases-with-known-faults).",
        "version.differs": "`etcd_version` differs from the release that runs. That needs `upgrade`.",
        "version.older": "The release is older than that of another member.",
        "version.unknown": "A member's release could not be read.",
        "version.unsupported": "The release series is not [supported](releases.md#supported-releases).",
        "upgrade.apart": "The members' release series are too far apart.",
        "upgrade.too_far": "The change spans more than one release series.",
        "upgrade.patch_first": "A [later patch release](releases.md#before-the-next-minor-release) must come first.",
        "upgrade.authentication": "Authentication is on, which a change between 3.4 and 3.5 does not allow.",
        "upgrade.v2_data": "A member has data of the v2 API, with which 3.6 does not start.",
        "upgrade.cluster_version": "The cluster's version is too low for the release.",
        "upgrade.downgrade_enabled": "A downgrade is enabled in etcd, or that could not be ruled out.",
        "upgrade.no_way_back": "The members cannot go back to the older release.",
        "upgrade.shared_program": "Another etcd on the host shares the program, and would not start with the release.",
        "upgrade.stage": "The inventory is invalid for an intermediate release of the upgrade.",
        "upgrade.not_rehearsed": "`--rehearse-only` cannot rehearse this downgrade before it is enabled.",
    },
    "Maintenance": {
        "defragment.unsafe": "The member cannot be defragmented safely now.",
        "defragment.release": "The database is full, and its release has no safe way to shrink it.",
        "database.full": "The database is too large for its quota even after maintenance.",
        "database.unknown_quota": "The alarm NOSPACE is raised, and a member's quota could not be read.",
    },
    "Backup, undelete, restore and recover": {
        "backup.store": "The store cannot take the backup.",
        "undelete.source": "The objects cannot be read: no source has them, or no API server can be used.",
        "undelete.refused": "None of the missing objects can be created. The report has the reason for each.",
        "undelete.terminating": "The namespace is still being deleted. Further lines name what holds it.",
        "undelete.unreadable": "None of the objects can be read, for example because an encryption key is missing.",
        "restore.source": "There is no usable backup or snapshot.",
        "restore.choice": "The backups have several lineages, or the newest may have wrong data. Choose a backup "
        "with `--backup`.",
        "restore.candidate": "One of the backups to choose from.",
        "restore.version": "`etcd_version` does not fit the release that wrote the data.",
        "restore.quota": "The database is too large for `etcd_quota_backend_bytes`.",
        "restore.programs": "A host cannot run the tool that restores a snapshot.",
        "restore.space": "A host or the controller has too little space.",
        "restore.interrupted": "A restore or recovery is unfinished. Finish it first, or call it off.",
        "restore.irreversible": "The restored cluster may have acknowledged writes, so it cannot be called off.",
        "recover.needless": "A quorum of members still has its data. Start them instead.",
        "recover.may_serve": "A member may still have a leader, or vote.",
        "recover.no_data": "No disk has usable data.",
        "recover.mixed_disks": "The disks belong to different clusters.",
        "recover.possible": "The hosts that are not ready are not needed for the data. Name them with `--lost`.",
        "recover.no_member": "`--lost` names a host that is not a member.",
    },
}


def page() -> str:
    """Return the page."""
    sections = (
        blocks(f"## {heading}", table(["code", "meaning"], [(code(name), text) for name, text in meanings.items()]))
        for heading, meanings in CODES.items()
    )
    return blocks(INTRODUCTION, *sections)
