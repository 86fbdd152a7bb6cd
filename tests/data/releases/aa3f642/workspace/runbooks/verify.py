"""Check the health and configuration of etcd clusters. Changes nothing.

python runbooks/verify.py
python runbooks/verify.py --check cert --output report.json --output report.html || echo "exit code $?"
"""

from nornir_etcd import verify
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(verify)
