"""Replace all data of a cluster with a backup. The current data is renamed, not deleted.

nornir-etcd run runbooks/restore.py --dry-run
nornir-etcd run runbooks/restore.py --backup 20260102T030405Z
"""

from nornir_etcd import restore
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(restore)
