"""The data about a cluster: what the inventory expects, what was observed, and what follows from both.

Planners and checks have to decide about hosts that may be down, unreachable or halfway through a change. They all use
the same three values:

- `cluster.Cluster` is the cluster as the inventory describes it.
- `observation.ClusterObservation` is what the hosts and the members have answered.
- `state.ClusterState` combines the two, with a `member_state.MemberState` for each member.

The invariant: a value that could not be read is `Unknown`, and is never taken for "absent" or "down". For example, if
SSH to a host fails, its member has neither `has_definition` nor `lacks_definition`, and `is_surely_down` is false.

A member's *definition* is its manifest or unit, as text. An *adopted* cluster is one that another tool has built
(`Layout.foreign`). Its definitions are edited in place instead of being rendered from a template.

Begin with `state.py`. For definitions, continue with `definition.py`, and for backups with `lineage.py`.
"""
