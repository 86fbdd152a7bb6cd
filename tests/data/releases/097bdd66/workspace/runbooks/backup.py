"""Save a backup of each cluster in its store (etcd_backup_store). Changes nothing on the hosts.

nornir-etcd run runbooks/backup.py --dry-run
nornir-etcd run runbooks/backup.py --filter deploy_name=example --set etcd_backup_store=/mnt/backups
"""

from nornir_etcd import backup
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(backup)
