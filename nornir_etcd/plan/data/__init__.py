"""Plans the work on a cluster's data: backups, maintenance, restores and recoveries.

A mistake here loses data, so there is always a way back. A compaction or an offline defragmentation starts with a
backup. A restore or recovery renames the previous data, and does not delete it.

For example, a restore first writes the restored data beside the current data on every host. Only then does it stop the
members and swap the directories. If the restored cluster does not start, the directories are swapped back.

Begin with `backup.py`, the smallest planner. The other planners are `maintenance.py`, `restore.py` and `recovery.py`.
"""
