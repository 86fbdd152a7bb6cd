"""What each finding advises: a command that a test types after it has made the fault, or work for people."""

from __future__ import annotations

CERTS = "lab/test_certs_life.py"
FINDINGS = "faults/test_findings.py"
ADVICE = "faults/test_advice.py"
TYPED = {
    "backup.age": f"{ADVICE}::test_a_backup_that_is_due_is_made_by_the_command_that_is_named",
    "backup.line": "lab/test_backup_line.py::test_the_advice_brings_the_data_back_after_an_empty_backup",
    "ca.expiring": f"{FINDINGS}::test_a_ca_that_soon_expires",
    "ca.rotation": f"{CERTS}::test_a_rotation_that_is_killed_at_every_boundary_is_completed_by_the_same_command",
    "ca.unequal": f"{FINDINGS}::test_members_that_trust_different_cas",
    "cert.chain": f"{FINDINGS}::test_a_certificate_of_a_foreign_ca",
    "cert.controller": f"{CERTS}::test_every_certificate_is_renewed_under_load_and_no_member_restarted",
    "cert.expiring": f"{FINDINGS}::test_a_certificate_that_has_expired",
    "cert.placed": f"{FINDINGS}::test_a_certificate_that_soon_expires",
    "cert.sans": f"{FINDINGS}::test_a_certificate_of_another_member",
    "cert.shared": f"{FINDINGS}::test_a_certificate_of_another_member",
    "cert.usages": f"{FINDINGS}::test_a_certificate_that_servers_cannot_use",
    "cluster.alarm": f"{FINDINGS}::test_a_quota_that_is_full",
    "cluster.hash": f"{FINDINGS}::test_a_member_that_was_damaged_and_started_without_the_check_has_another_hash",
    "cluster.quorum": f"{ADVICE}::test_without_a_quorum_that_comes_first_and_the_command_that_helps",
    "cluster.split": "lab/test_two_clusters.py::test_a_cluster_that_was_given_up_comes_home_and_its_data_are_kept",
    "container.down": f"{ADVICE}::test_damaged_data_is_named_and_replaced",
    "container.image": f"{FINDINGS}::test_an_image_that_was_replaced_on_one_host",
    "file.mode": f"{FINDINGS}::test_a_mode_that_was_changed",
    "flags.unequal": f"{FINDINGS}::test_a_manifest_that_was_edited_by_hand",
    "host.boot": "lab/test_gate.py::test_a_service_that_does_not_start_at_boot",
    "manifest.drift": f"{FINDINGS}::test_a_member_that_is_stopped",
    "manifests.leftover": f"{FINDINGS}::test_a_leftover_in_the_folder_of_static_pods",
    "member.client_urls": f"{FINDINGS}::test_a_client_url_that_nobody_can_use",
    "member.data": f"{FINDINGS}::test_a_member_that_was_removed_and_one_that_was_added_and_never_started",
    "member.db.fragmentation": f"{FINDINGS}::test_free_space_inside_a_database",
    "member.missing": f"{FINDINGS}::test_a_member_that_was_removed_and_one_that_was_added_and_never_started",
    "member.unexpected": f"{FINDINGS}::test_a_learner_that_was_left_behind",
    "member.unstarted": f"{FINDINGS}::test_a_member_that_was_removed_and_one_that_was_added_and_never_started",
    "member.version": f"{FINDINGS}::test_a_member_of_another_version",
    "version.skew": f"{FINDINGS}::test_a_member_of_another_version",
}
"""The test that follows the remedy of a finding, below tests/."""

NETWORK = "a cable, a firewall or a route has to be changed"
DISK = "a faster or larger disk is needed, or less load"
BY_HAND = {
    "cert.exposed": "people decide where else the exposed key was used",
    "cert.served.client": "people started etcd with other files",
    "cert.served.peer": "people started etcd with other files",
    "client.unreachable": NETWORK,
    "cluster.leader": NETWORK,
    "cluster.size": "people decide whether to add or to remove a member",
    "cluster.storage_version": "a downgrade was enabled with etcdctl, and people decide whether to finish it",
    "cluster.term": NETWORK,
    "container.restarts": "the former container's log has the cause; the warning ends after a day",
    "container.second": "people decide which of two files is to start etcd",
    "host.clock": "the host's time service has to be repaired",
    "host.kubelet": "the kubelet belongs to Kubernetes",
    "host.leftovers": "files of kubeadm are only deleted by people",
    "host.ports": "another program has the port",
    "host.space": DISK,
    "host.unreachable": "a machine has to be started or repaired",
    "image.digest": "people decide which image is the right one",
    "member.db.size": "people decide how large the quota may be; `deploy` then sets it",
    "member.disk.commit": DISK,
    "member.disk.fsync": DISK,
    "member.elections": NETWORK,
    "member.errors": "it repeats an alarm or a missing leader, which have remedies of their own",
    "member.lag": DISK,
    "member.learner": "it votes as soon as it has caught up; `members apply` waits for that",
    "member.probes": "it repeats an alarm or an unhealthy member, which have remedies of their own",
    "member.round_trip": NETWORK,
    "member.slow": DISK,
    "member.unhealthy": "its cause is another finding, or the network",
    "member.unlisted": "only the user of --endpoints knows the other addresses",
    "peer.mesh": NETWORK,
    "peer.unreachable": NETWORK,
    "tls.missing": "people decide whether to set up TLS, and change all clients for it",
    "tls.peer_scheme": "people decide whether the cluster or the inventory is right",
    "version.bad": "people choose the release, whose image their registry must have",
    "version.program": "another tool has replaced the program, and may do it again",
    "waiver.expired": "people decide whether a finding is still accepted",
}
"""Why no command of this program is the whole remedy of a finding."""
