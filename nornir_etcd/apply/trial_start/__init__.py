"""Runs trial starts: checks that a member could start again, before the running member is stopped.

A running etcd does not show that its next start will work, because its flags, files or binary may have changed.
`nornir_etcd.plan.start` decides when a trial is needed. A new member gets one before its first start (`first`).

A trial is a second etcd with the member's binary, user, settings and files. It must never affect the running member, so
it differs in three ways:

- It has a network of its own with nothing but loopback, and is the only member of a new cluster there.
- Its data is an empty folder in memory. The member's data is hidden from it, and all other files are read-only.
- It ends after `etcd_health_timeout`, even if the controller is gone.

For example, somebody has added a mistyped flag to a unit without restarting the service. The trial exits with etcd's
error about that flag, and the gate refuses to stop the member.

Begin with `run`. `alone` rewrites the flags, `pod` and `service` build the script for each deploy mode, and `result`
reads its output.
"""
