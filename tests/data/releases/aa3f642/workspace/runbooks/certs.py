"""Issue missing and expiring certificates and install them on the hosts. No member is restarted.

python runbooks/certs.py --dry-run
python runbooks/certs.py --hosts master-1
"""

from nornir_etcd import certs
from nornir_etcd.cli import script

if __name__ == "__main__":
    script(certs)
