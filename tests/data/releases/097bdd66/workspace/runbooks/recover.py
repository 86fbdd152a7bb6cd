"""Rebuild a cluster from the newest remaining data, after it has permanently lost its quorum.

nornir-etcd run runbooks/recover.py --dry-run
nornir-etcd run runbooks/recover.py --lost master-2,master-3
"""

from nornir_etcd import recover
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(recover)
