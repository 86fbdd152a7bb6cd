"""Defragment, compact, repair a full database and spread leaders, if that is due.

nornir-etcd run runbooks/maintain.py --dry-run
nornir-etcd run runbooks/maintain.py --quiet
"""

from nornir_etcd import maintain
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(maintain)
