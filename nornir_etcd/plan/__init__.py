"""Planners turn the expected and the observed state of a cluster into ordered steps.

An etcd cluster survives a change only if the steps run in the right order, and a run can be interrupted at any step. So
no planner relies on a record of earlier runs: each plan follows from what the inventory expects and what was observed.
A plan has waves of steps, or refusals that say why the cluster is not changed. The steps of a wave run at the same
time. Every step that disturbs a member must pass the gate (`plan.gate`).

For example, a flag changes on the members a, b and c, and a is the leader. The plan is: restart b, restart c, move the
leadership away from a, restart a. If the run is interrupted after b, the next run finds that b already has the flag,
and plans only the last three steps.

Begin with `step.py` for the types and `actions.py` for what steps can do. `planner.py` builds the plan of any command,
and `deploy.py` is a typical planner. The order in which members restart is decided in `deployment/rolling_restart.py`.
Two modules with similar names decide something else: `members/order.py` orders changes of the member list, and
`rollout.py` decides when a run on many clusters begins the next cluster.
"""
