"""Carries out plans: changes hosts, members and the certificate folder on the controller.

A plan is made from one observation, but takes minutes to carry out. In that time a member may crash, the leader may
change, or a second operator may start a run.

The invariant: a member that serves clients is only disturbed if the run has lost none of its locks, and the gate allows
it on a new observation. After the first failure, no later wave of the plan starts.

For example, a plan restarts the members a, b and c. If c crashes while a restarts, the gate refuses to restart b,
because a would be left alone without a quorum. The run stops there, and reports why.

Begin with `waves`, which goes through a plan. `gate` has the checks before each wave, `steps` runs one wave, and
`actions` has the function for each kind of step. Those functions call the Nornir tasks of the other subpackages.
"""
