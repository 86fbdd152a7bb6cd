"""Decides whether a running member would start again after a stop.

etcd reads its binary, its flags and its CAs only when it starts. Any of them can be broken for months while the member
serves, and no list of such faults is complete. So the next start counts as safe only if it equals the last start, or if
the difference has been checked:

1. `differences` compares what the process was started from with what would start now. If nothing differs, the running
process shows that the start works.
2. If something differs, `nornir_etcd.apply.trial_start` starts a second etcd that way, without data and without peers.
3. Rules check what a trial start cannot show, because it concerns the data, the peers or the boot.
4. `serving` checks that the cluster would still serve its clients after that start.

For example, a unit gets `--quota-backend-bytes=8GB`. The unit is newer than the process, so a trial start follows, in
which etcd rejects the value. With `--force-new-cluster` the trial start would pass, so that flag has a rule.

Begin with `verdict.start_fault`, which the gate, `maintain` and `verify` all call.
"""
