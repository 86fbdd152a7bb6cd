"""The commands, one file each: its arguments, and what it reads, plans, locks and checks. `custom/` has those of users.

`from nornir_etcd.runbooks import deploy` gives the function. The command line finds a new file by itself.
"""

from nornir_etcd.runbooks.apiservers import apiservers
from nornir_etcd.runbooks.backup import backup
from nornir_etcd.runbooks.certs import certs
from nornir_etcd.runbooks.certs_renew import certs_renew
from nornir_etcd.runbooks.certs_rotate_ca import certs_rotate_ca
from nornir_etcd.runbooks.certs_status import certs_status
from nornir_etcd.runbooks.deploy import deploy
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
