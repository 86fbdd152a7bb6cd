"""Create or update etcd clusters to match the inventory.

python runbooks/deploy.py --dry-run
python runbooks/deploy.py --filter deploy_name=example --output report.json
"""

from nornir_etcd import deploy
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(deploy)
