"""The findings about access and encryption, which need a person but are no reason to leave etcd as it is."""

from nornir_etcd.checks.certificates import exposure
from nornir_etcd.checks.data import encryption
from nornir_etcd.report.model import ClusterReport


def without_security(report: ClusterReport) -> ClusterReport:
    """Return a report for the decision whether work continues: such a cluster works, and needs its maintenance."""
    codes = {*exposure.CODES, *(kind.code for kind in encryption.check.kinds)}
    return report.model_copy(update={"findings": [finding for finding in report.findings if finding.code not in codes]})
