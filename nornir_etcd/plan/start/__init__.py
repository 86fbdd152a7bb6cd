"""Decides whether a running member would start again.

etcd reads its program, its flags and its CAs only when it starts. Any of them can be broken for months while the member
serves, and no list of such faults is complete. So what runs is proven, and what would start next is tried:

1. `differences` compares what the process was started from with what would start now. If nothing differs, the running
   process is the proof.
2. If something differs, `nornir_etcd.apply.trial_start` starts it beside the member, without data and without peers.
3. Rules judge what such a trial cannot show, because it concerns the data, the peers or the boot.

For example, a unit gets `--quota-backend-bytes=8GB`. It is newer than the process, so a trial follows, in which etcd
rejects the value. With `--force-new-cluster` the trial would pass, so that flag has a rule.

`verdict.start_fault` is the one function that the gate, `maintain` and `verify` ask.
"""
