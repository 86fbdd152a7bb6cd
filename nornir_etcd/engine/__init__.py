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

These classes carry the values of a call:

    class            one for each  holds
    Command          call          what the command reads, plans, locks and checks, and its own arguments
    RunOptions       call          the shared arguments, as they were passed
    RunContext       call          RunOptions, resolved with the workspace
    ClusterProgress  cluster       the last situation and plan, and the steps that are done
    Situation        observation   Nornir, RunContext, the observation and DesiredState
    DesiredState     observation   the expected cluster, its manifests or units, and the command's inputs
    ApplyContext     plan          Nornir, DesiredState, and callbacks for events, lost locks and signals
    StepWork         step          the step, DesiredState, the latest observation, and its additions to the report
"""
