"""Plans upgrades and downgrades of etcd, and the rollback of a member that fails to start.

Members can only run together if their release series are adjacent. Once all members run the new series, the cluster
switches its protocol, and the old binary no longer simply starts. So a run changes at most one series, one member at a
time, and checks everything that it can before the first member stops.

For example, 3.4 to 3.6 is refused with a path through 3.5. The plan for 3.5 to 3.6 pulls the image, saves a backup,
rehearses the new release on copies of the data, and upgrades the followers and then the leader.

Begin with `planner.py`. `facts.py` classifies the version change, and `policy.py` has the rules that refuse it.
"""
