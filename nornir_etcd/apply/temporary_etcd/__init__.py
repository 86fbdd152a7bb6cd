"""Runs test restores: restores a backup into a temporary etcd, and checks the data that this etcd serves.

A checksum shows that an archive is intact, but not that etcd can start on it. Only a restore shows that.

The invariant: a test restore changes nothing in the cluster. The temporary etcd has its own folder, address and
certificates, and is removed afterwards, even if the controller is killed.

For example, a backup's manifest records 1,200 keys and their hash at revision 5000. The test restore passes if the
temporary etcd has the same number of keys and the same hash at that revision, and accepts a write.

Begin with `restore`, which chooses where etcd runs: `on_controller` or `on_host`. Every temporary etcd on a host, for
whatever purpose, is started, watched and cleaned up by `supervise`.
"""
