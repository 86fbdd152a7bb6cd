"""The public Nornir tasks. Each also works outside a command.

Tasks whose names begin with `etcd_` only read, and run on any selection of hosts: `nr.run(task=etcd_status)`.
`shell` runs your own command on any selection: `nr.run(task=shell, command="uptime", changes=False)`.
`put_file` writes a text, a file or a template: `nr.run(task=put_file, path="/etc/motd", template="motd.j2")`.

Other tasks carry out steps: `nr.run(task=..., cluster=cluster)`. They need the host's `Cluster`, because a filtered
Nornir object does not have the other hosts. Otherwise, a member could be configured for a cluster that has only the
selected hosts. In a runbook, name them in a plan instead: `plan.apply(pull_image)`.
"""

from nornir_etcd.apply.apiserver.configure import place_apiserver_files, replace_etcd_servers, write_apiserver_manifest
from nornir_etcd.apply.certificates.issue import issue_apiserver, issue_certificate
from nornir_etcd.apply.certificates.place import place_files
from nornir_etcd.apply.data.backup import save_backup
from nornir_etcd.apply.data.database import save_snapshot
from nornir_etcd.apply.deployment.await_member import await_learner, await_member, container_log, pull_image
from nornir_etcd.apply.deployment.write import roll_back_member, write_manifest
from nornir_etcd.apply.hosts.shell import shell
from nornir_etcd.apply.members.change import (
    add_learner,
    disarm_corrupt_alarm,
    promote_member,
    remove_member,
    update_peer_url,
)
from nornir_etcd.apply.members.clear import clear_member
from nornir_etcd.apply.members.leader import move_leader
from nornir_etcd.apply.restart import replace_manifest
from nornir_etcd.apply.upgrade.member import await_version, enable_downgrade, upgrade_member
from nornir_etcd.apply.upgrade.rehearsal import rehearse_upgrade
from nornir_etcd.engine.cluster_tasks import (
    check_certificates,
    check_cluster,
    check_data,
    check_deployment,
    check_hosts,
    check_members,
    create_ca,
    issue_client,
)
from nornir_etcd.engine.files.put import put_file
from nornir_etcd.engine.log import hide_arguments as _hide_arguments
from nornir_etcd.observe.reading import etcd_alarms, etcd_get, etcd_health, etcd_members, etcd_status

__all__ = [
    "add_learner",
    "await_learner",
    "await_member",
    "await_version",
    "check_certificates",
    "check_cluster",
    "check_data",
    "check_deployment",
    "check_hosts",
    "check_members",
    "clear_member",
    "container_log",
    "create_ca",
    "disarm_corrupt_alarm",
    "enable_downgrade",
    "etcd_alarms",
    "etcd_get",
    "etcd_health",
    "etcd_members",
    "etcd_status",
    "issue_apiserver",
    "issue_certificate",
    "issue_client",
    "move_leader",
    "place_apiserver_files",
    "place_files",
    "promote_member",
    "pull_image",
    "put_file",
    "rehearse_upgrade",
    "remove_member",
    "replace_etcd_servers",
    "replace_manifest",
    "roll_back_member",
    "save_backup",
    "save_snapshot",
    "shell",
    "update_peer_url",
    "upgrade_member",
    "write_apiserver_manifest",
    "write_manifest",
]

# `nr.run` logs the arguments before it calls a task, so the task itself would be too late to prevent that.
_hide_arguments(put_file)
_hide_arguments(shell)
