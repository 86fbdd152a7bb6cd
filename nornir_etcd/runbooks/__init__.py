"""The commands, as the functions that users call. Begin reading in `deploy.py`.

The command line builds its options and help from the signatures and docstrings of these functions, and finds a new file
by itself. `--help` and shell completion must be quick, so importing this package never loads Nornir. Each command
therefore has two files: `NAME.py` has the function, which imports `commands/NAME.py` only when it is called.

For example, `deploy(nr, hosts="master-1", update_kubeadm_config=True)` does three things:

1. It passes `update_kubeadm_config`, its own option, to `deploy_command`, which returns a `Command`.
2. It puts `hosts`, which means the same for all commands, into `RunOptions`.
3. It passes both to the engine, and returns the engine's report.

`custom/` runs the runbooks that users write.
"""

from nornir_etcd.runbooks.apiservers import apiservers
from nornir_etcd.runbooks.backup import backup
from nornir_etcd.runbooks.certs import certs
from nornir_etcd.runbooks.certs_renew import certs_renew
from nornir_etcd.runbooks.certs_rotate_ca import certs_rotate_ca
from nornir_etcd.runbooks.certs_status import certs_status
from nornir_etcd.runbooks.deploy import deploy
from nornir_etcd.runbooks.diagnose import diagnose
from nornir_etcd.runbooks.maintain import maintain
from nornir_etcd.runbooks.members_apply import members_apply
from nornir_etcd.runbooks.members_plan import members_plan
from nornir_etcd.runbooks.members_status import members_status
from nornir_etcd.runbooks.move_leader import move_leader
from nornir_etcd.runbooks.nightly import nightly
from nornir_etcd.runbooks.recover import recover
from nornir_etcd.runbooks.restore import restore
from nornir_etcd.runbooks.undelete import undelete
from nornir_etcd.runbooks.upgrade import upgrade
from nornir_etcd.runbooks.usage import usage
from nornir_etcd.runbooks.verify import verify

__all__ = [
    "apiservers",
    "backup",
    "certs",
    "certs_renew",
    "certs_rotate_ca",
    "certs_status",
    "deploy",
    "diagnose",
    "maintain",
    "members_apply",
    "members_plan",
    "members_status",
    "move_leader",
    "nightly",
    "recover",
    "restore",
    "undelete",
    "upgrade",
    "usage",
    "verify",
]
