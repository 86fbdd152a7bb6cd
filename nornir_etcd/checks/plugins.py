"""The checks of users and of other packages. They run after those of this package."""

from nornir_etcd.checks.kinds import Checks
from nornir_etcd.model.facts import Fact

# They may look at anything. But only the built-in checks make a member scan its data, or send it requests
# without a certificate.
check = Checks(needs=Fact.ALL & ~(Fact.HASHES | Fact.EXPOSURE))
