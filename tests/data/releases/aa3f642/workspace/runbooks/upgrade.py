"""Upgrade etcd one member at a time, without losing quorum.

python runbooks/upgrade.py --to 3.6.17-0 --dry-run
python runbooks/upgrade.py --to 3.6.17-0 --pause
"""

from nornir_etcd import upgrade
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(upgrade)
