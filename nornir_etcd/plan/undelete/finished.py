"""Recognises one-off workloads, such as Jobs, that had finished. Created without their status, they would run again.

Custom resources have no common way to show that they have finished. The phase alone is not enough: a
ClusterServiceVersion of OLM stays in Succeeded while its operator runs, and a database may be in Failed.
"""

from nornir_etcd.model.objects import Body, StoredObject
from nornir_etcd.plan.undelete.item import field_at

_ONE_OFF_KIND_SUFFIXES = (
    "Run",
    "Job",
    "Workflow",
    "Backup",
    "Restore",
    "Build",
    "Migration",
    "Upload",
    "Download",
    "OpsRequest",
)
"""The suffixes of the kinds that run once in Tekton, Argo, Kubeflow, Velero, KubeVirt and database operators."""
_JOB_ENDS = frozenset(("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"))
_END_CONDITIONS = frozenset(("Succeeded", "Complete", "Completed", "Finished", "Failed"))
_END_PHASES = frozenset(
    """aborted canceled cancelled complete completed done error failed failedvalidation finished partiallyfailed succeed
    succeeded success successful""".split()  # noqa: SIM905 - a long list
)
_PHASE_PATHS = (("phase",), ("state",), ("status",), ("jobStatus",), ("applicationState", "state"))
_END_TIMES = frozenset(
    """completed completedAt completionTime completionTimestamp endTime finishedAt finishTime stoppedAt
    terminationTime""".split()  # noqa: SIM905 - a long list
)


def runs_once(stored: StoredObject) -> bool:
    """Whether the kind of an object shows that it runs once."""
    if not stored.id.is_custom:
        return stored.id.resource in {"jobs", "pods"}
    return str(stored.body.get("kind")).endswith(_ONE_OFF_KIND_SUFFIXES) and not _is_recurring(stored.body)


def has_finished(stored: StoredObject) -> bool:
    """Whether an object is a one-off workload that has ended, with or without success."""
    status = stored.body.get("status")
    if not isinstance(status, dict):
        return False
    conditions = _conditions(status)
    true_conditions = {name for name, value in conditions.items() if value == "True"}
    if stored.id.resource == "jobs":
        return bool(true_conditions & _JOB_ENDS)
    if stored.id.resource == "pods":
        return status.get("phase") in {"Succeeded", "Failed"}
    if not stored.id.is_custom or _is_recurring(stored.body):
        return False
    phases = {str(field_at(status, *path)).lower() for path in _PHASE_PATHS}
    # In Tekton, the condition Succeeded is Unknown during a run, and False after a failure.
    has_failed = conditions.get("Succeeded") == "False" and "Running" not in true_conditions
    has_result = bool(has_failed or true_conditions & _END_CONDITIONS or phases & _END_PHASES)
    has_end_time = any(isinstance(status.get(name), str) and status[name] for name in _END_TIMES)
    if runs_once(stored):
        return has_result or has_end_time
    has_replicas = any(field_at(stored.body, "spec", name) for name in ("replicas", "instances"))
    is_long_lived = has_replicas or conditions.keys() & {"Ready", "Available"}
    return not is_long_lived and ("Succeeded" in true_conditions or (has_result and has_end_time))


def _conditions(status: Body) -> dict[str, object]:
    entries = status.get("conditions")
    if not isinstance(entries, list):
        return {}
    return {str(field_at(entry, "type")): field_at(entry, "status") for entry in entries}


def _is_recurring(body: Body) -> bool:
    has_schedule = any(field_at(body, "spec", name) for name in ("schedule", "schedules", "cron"))
    return has_schedule or any(word in str(body.get("kind")) for word in ("Cron", "Schedule", "Recurring", "Scaled"))
