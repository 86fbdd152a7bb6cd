"""Plans how members are started and restarted, and finds out which tool started the running members.

A member's definition is the manifest or unit that starts it. A changed definition means a restart, so serving members
are changed one at a time, and only if the etcd on the host is the member that the inventory describes.

For example, after a change of etcd_extra_args, `origin.py` checks who runs etcd on each host, `diffs.py` finds the
definitions that differ, and `rolling_restart.py` orders the restarts with the leader last. Begin with
`rolling_restart.py`; `plan.deploy` puts the parts together.
"""
