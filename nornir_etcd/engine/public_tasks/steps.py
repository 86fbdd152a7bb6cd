"""The public tasks that carry out a step which changes something. Each names the function that does the work."""

from nornir_etcd.apply import restart
from nornir_etcd.apply.apiserver import configure
from nornir_etcd.apply.certificates import issue, place
from nornir_etcd.apply.data import backup, database
from nornir_etcd.apply.deployment import await_member, write
from nornir_etcd.apply.members import change, clear, leader
from nornir_etcd.apply.upgrade import member, rehearsal
from nornir_etcd.engine.public_tasks import disturbance
from nornir_etcd.engine.public_tasks.dry_run import public
from nornir_etcd.engine.public_tasks.guard import guarded

_APISERVERS = "run `nornir-etcd apiservers`"
_CERTS = "run `nornir-etcd certs`"
_DEPLOY = "run `nornir-etcd deploy`"
_DOWNGRADE = "run `nornir-etcd upgrade --to VERSION`"
_MEMBERS = "change the inventory, and run `nornir-etcd members apply`"
_MOVE_LEADER = "run `nornir-etcd move-leader --to HOST`"
_ROLL_BACK = "put the previous settings into the inventory, and run `nornir-etcd deploy`"
_ROTATE_CA = "run `nornir-etcd certs rotate-ca`"
_UPGRADE = "run `nornir-etcd upgrade`"

# These disturb nothing. etcd itself admits only one learner, and promotes it only if it has caught up.
add_learner = public(change.add_learner)
disarm_corrupt_alarm = public(change.disarm_corrupt_alarm)
issue_apiserver = public(issue.issue_apiserver)
issue_certificate = public(issue.issue_certificate)
place_apiserver_files = public(configure.place_apiserver_files)
promote_member = public(change.promote_member)
pull_image = public(await_member.pull_image)
rehearse_upgrade = public(rehearsal.rehearse_upgrade)
save_backup = public(backup.save_backup)
save_snapshot = public(database.save_snapshot)

clear_member = guarded(clear.clear_member, disturbance.stops_member, _MEMBERS)
enable_downgrade = guarded(member.enable_downgrade, disturbance.changes_all_members, _DOWNGRADE)
move_leader = guarded(leader.move_leader, disturbance.changes_leader, _MOVE_LEADER)
place_files = guarded(place.place_files, disturbance.changes_trust, _CERTS)
remove_member = guarded(change.remove_member, disturbance.changes_voter, _MEMBERS)
replace_etcd_servers = guarded(configure.replace_etcd_servers, disturbance.stops_apiserver, _APISERVERS)
replace_manifest = guarded(restart.replace_manifest, disturbance.stops_member, _DEPLOY)
roll_back_member = guarded(write.roll_back_member, disturbance.stops_member, _ROLL_BACK)
update_peer_url = guarded(change.update_peer_url, disturbance.changes_voter, _MEMBERS)
upgrade_member = guarded(member.upgrade_member, disturbance.stops_member, _UPGRADE)
write_apiserver_manifest = guarded(configure.write_apiserver_manifest, disturbance.stops_apiserver, _ROTATE_CA)
write_manifest = guarded(write.write_manifest, disturbance.stops_member, _DEPLOY)
