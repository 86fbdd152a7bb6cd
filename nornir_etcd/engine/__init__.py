"""Runs any command on the selected clusters: observe, plan, lock, apply, check, report.

All commands need the same precautions, such as locks, preflight checks and the gate, and no command may forget one. So
a command only describes itself, in a `Command`, and this package carries out the description. The engine never branches
on a command's name. It always observes whole clusters: a selection of hosts only limits what may change.

For example, `deploy(nr, hosts="master-1")` passes through these modules. Read them in this order:

1. `command` and `options` define what `deploy` passes to the engine.
2. `all_clusters` finds the cluster of master-1, and `fleet` starts a thread for that cluster.
3. `one_cluster` runs in the thread, where `reading` observes all members.
4. `situation` holds that observation with the expected state, and what the run has planned and done so far.
5. `changes` plans the steps for master-1, locks the cluster and applies the steps.
6. `outcome` runs the final checks and builds the cluster's report.
"""
