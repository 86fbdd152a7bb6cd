"""The public Nornir tasks. Each also works outside a command.

Tasks whose names begin with `etcd_` only read, and run on any selection of hosts: `nr.run(task=etcd_status)`.
`shell` runs your own command on any selection: `nr.run(task=shell, command="uptime", changes=False)`.
`put_file` writes a text, a file or a template: `nr.run(task=put_file, path="/etc/motd", template="motd.j2")`.

Other tasks carry out steps: `nr.run(task=..., cluster=cluster)`. They need the host's `Cluster`, because a filtered
Nornir object does not have the other hosts. Otherwise, a member could be configured for a cluster that has only the
selected hosts. In a runbook, name them in a plan instead: `plan.apply(pull_image)`.

Outside a member's turn, a task that would disturb a serving member or API server fails, and names the command to use.
"""

# Each name is imported on first use, because `verify` imports its checks from here, and needs no task that changes.
lazy from nornir_etcd.apply.deployment.await_member import await_learner, await_member, container_log
lazy from nornir_etcd.apply.upgrade.member import await_version
lazy from nornir_etcd.engine.cluster_tasks import (
    check_certificates,
    check_cluster,
    check_data,
    check_deployment,
    check_hosts,
    check_members,
    create_ca,
    issue_client,
)
lazy from nornir_etcd.engine.files.put import put_file
lazy from nornir_etcd.engine.public_tasks.plan_only import join_member, restart_member
lazy from nornir_etcd.engine.public_tasks.shell import shell
lazy from nornir_etcd.engine.public_tasks.steps import (
    add_learner,
    clear_member,
    disarm_corrupt_alarm,
    enable_downgrade,
    issue_apiserver,
    issue_certificate,
    move_leader,
    place_apiserver_files,
    place_files,
    promote_member,
    pull_image,
    rehearse_upgrade,
    remove_member,
    replace_etcd_servers,
    replace_manifest,
    roll_back_member,
    save_backup,
    save_snapshot,
    update_peer_url,
    upgrade_member,
    write_apiserver_manifest,
    write_manifest,
)
lazy from nornir_etcd.observe.reading import etcd_alarms, etcd_get, etcd_health, etcd_members, etcd_status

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
    "join_member",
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
    "restart_member",
    "roll_back_member",
    "save_backup",
    "save_snapshot",
    "shell",
    "update_peer_url",
    "upgrade_member",
    "write_apiserver_manifest",
    "write_manifest",
]
