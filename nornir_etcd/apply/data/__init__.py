"""Works on a cluster's data: backups, restores, recovery from a lost quorum, compaction and defragmentation.

This work takes long, may be interrupted at any point, and may touch the only copy of the data. So new data is built
beside the current data, and takes its place by a rename only when it is complete.

For example, a restore first creates a new folder on each host (`restore_data`). Only then does it stop the members and
swap the folders (`restore`). The previous data is kept, so a failed restore can be rolled back.

Begin with `backup` and those two modules. `recovery` and `maintenance` have the other operations.
"""
