"""Makes the tasks of `apply` safe for users to call.

The engine calls a task after it has decided on a dry run, taken the locks and passed the gate. A user's `nr.run` calls
it on all hosts at once, with none of that. So `nornir_etcd.tasks` exports each changing task in a wrapper.

The invariant: outside a member's turn, a public task never disturbs a member or an API server that may be serving.

For example, `nr.run(task=write_manifest, cluster=cluster)` starts the members of a new cluster, because nothing listens
on their hosts. Once they run, the same call with another setting fails on each host, and names `deploy`.

Begin with `steps`, which lists the tasks. `dry_run` and `guard` have the two wrappers, and `disturbance` decides what
each task would disturb.
"""
