"""Defragment, compact, repair a full database and spread leaders, if that is due.

python runbooks/maintain.py --dry-run
python runbooks/maintain.py --quiet
"""

from nornir_etcd import maintain
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(maintain)
