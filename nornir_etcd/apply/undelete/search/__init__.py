"""Finds deleted Kubernetes objects in etcd's history and in backups, and decodes them.

etcd keeps deleted values only until its next compaction, stores no times, and holds most objects as protobuf that may
be encrypted. The search only reads copies of the database, called sources, and the encryption keys stay on the host.

For example, a Secret was deleted at revision 900. `history` downloads a snapshot, `one_source` finds the value at
revision 899, `clock` derives the time from Leases, and `reader` has a temporary API server decrypt the value.

Begin with `all_sources.find_objects`. `present` reads what the cluster has now, and `rows` builds the report.
"""
