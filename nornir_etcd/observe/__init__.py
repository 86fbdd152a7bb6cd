"""Reads the state of a cluster: hosts over SSH, members over gRPC and HTTPS.

Plans and checks need facts, and need them most when part of the cluster does not answer. So an observation does not
fail because a host or a member does. A value that could not be read is an `Unknown` with the reason, and is never taken
to mean "absent" or "down". Observing changes neither the configuration of a host nor the keys in etcd.

For example, if sshd on master-2 is down while its etcd runs, `hosts["master-2"].error` holds the SSH error, and
`endpoints["master-2"]` still holds the member's status.

Begin with `cluster.observe`, which combines `host.observe_host` and `member.observe_endpoint`. `scripts/` has the
script that reads a host. Most other modules add readings that only some commands need.
"""
