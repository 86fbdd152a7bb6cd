"""Add, remove, replace or repair members to match the inventory.

nornir-etcd run runbooks/members.py --dry-run
nornir-etcd run runbooks/members.py
"""

from nornir_etcd import members_apply
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(members_apply)
