"""Recognises the report of an aborted run, which has an error instead of the results of its clusters."""

from nornir_etcd.report.data.run import ReportData

NO_CLUSTER = "(workspace)"
"""The cluster name under which the error of an aborted run is saved. No inventory allows this name."""


def abort_reason(report: ReportData) -> str:
    """Return the error that has aborted a run, or an empty string if it was not aborted."""
    return next((cluster.error for cluster in report.clusters if cluster.name == NO_CLUSTER), "")
