"""Filters out the findings about open ports and encryption, which need a person but must not stop other work."""

from nornir_etcd.checks.certificates import exposure
from nornir_etcd.checks.data import encryption
from nornir_etcd.report.model import ClusterReport


def without_security(report: ClusterReport) -> ClusterReport:
    """Return a copy of a report without the findings about open ports and encryption.

    The copy decides whether work continues: a cluster with such findings still works, and still needs maintenance.
    """
    codes = {*exposure.CODES, *(kind.code for kind in encryption.check.kinds)}
    return report.model_copy(update={"findings": [finding for finding in report.findings if finding.code not in codes]})
