"""Reports of `undelete`, with the sizes and names of a monitoring stack."""

from datetime import UTC, datetime, timedelta
from typing import Any

from nornir_etcd.model.objects import ObjectId
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.report.data.objects import FormerState
from nornir_etcd.report.model import ObjectReport, Outcome, Report, StepReport, StepStatus
from tests.unit.report import samples

ACCIDENT = datetime(2027, 1, 2, 14, 2, 55, tzinfo=UTC)
BACKUP = "backup 20270101T030000Z-4f2a"
PARTS = ("alertmanager-main", "blackbox-exporter", "kube-state-metrics", "node-exporter", "prometheus-operator")
ROLES = [*PARTS, "system:aggregated-metrics-reader", "resource-metrics-server-resources", "on  call's `team`"]
ROLES_COMMAND = undelete_command([ObjectId("clusterroles", "", name) for name in ROLES])
WEBHOOK = (
    'failed calling webhook "prometheusrulemutate.monitoring.coreos.com": Post "https://prometheus-operator.monitoring'
    '.svc:443/admission-prometheusrules/mutate?timeout=10s": no endpoints available for service "prometheus-operator"'
)
NOTE = (
    f"some objects come from {BACKUP}: what was revoked since then returns too, such as a RoleBinding or a token; "
    "check them with `nornir-etcd undelete monitoring --dry-run`"
)


def row(name: str, state: str, resource: str = "secrets", second: int = 0, **fields: Any) -> ObjectReport:
    times = {"deleted_at": ACCIDENT + timedelta(seconds=second), "content_at": ACCIDENT - timedelta(seconds=1)}
    usual = {"namespace": "monitoring", "source": "etcd's history", **times}
    return ObjectReport.model_validate({"name": name, "state": state, "resource": resource, **usual, **fields})


def stack(state: str) -> list[ObjectReport]:
    resources = ("deployments", "services", "serviceaccounts", "servicemonitors.monitoring.coreos.com")
    saved = {"source": BACKUP, "content_at": ACCIDENT - timedelta(hours=35), "deleted_before": ACCIDENT}
    return [
        row("monitoring", state, "namespaces", namespace=""),
        *(row(name, state, resource, 9) for resource in resources for name in PARTS),
        *(row(f"grafana-dashboard-k8s-resources-{number}", state, "configmaps", number) for number in range(33)),
        row("grafana-datasources", state, "secrets", 0, deleted_at=None, **saved),
    ]


def accident(state: str) -> list[ObjectReport]:
    earlier = ACCIDENT - timedelta(minutes=4)
    others = [FormerState(source="etcd's history", content_at=earlier, deleted_at=earlier + timedelta(seconds=1))]
    choose = "to get the other one, run `nornir-etcd undelete secrets/thanos -n monitoring --at 2027-01-02T13:58:55Z`"
    compare = "`nornir-etcd undelete secrets/{} -n monitoring --to-folder former` writes the former one"
    also = f"to bring them back, run {ROLES_COMMAND}"
    return [
        *stack(state),
        *(row(f"{name}-7d9c6b5f4-x2k8p", "left-out", "pods", reason="a controller makes it again") for name in PARTS),
        *(row(name, "deleted", "clusterroles", namespace="", reason="not asked for", remedy=also) for name in ROLES),
        *(
            row(name, "exists", reason="it was created again", remedy=compare.format(name), differences=[field, "type"])
            for name, field in (("grafana-config", "data.grafana.ini"), ("grafana-admin", "data.password"))
        ),
        row("thanos", state, reason="it was deleted twice", remedy=choose, other_states=others),
    ]


def report_of(objects: list[ObjectReport], outcome: Outcome, error: str = "", **fields: Any) -> Report:
    statuses = {
        Outcome.PLANNED: StepStatus.PLANNED,
        Outcome.CHANGED: StepStatus.DONE,
        Outcome.FAILED: StepStatus.FAILED,
    }
    step = {"id": "master-1/create-objects", "host": "master-1", "action": "create-objects", "error": error}
    step |= {"reason": f"56 objects from etcd's history and {BACKUP}", "precondition": "", "proof": "", "undo": ""}
    plan = (
        [StepReport.model_validate({**step, "disruptive": False, "status": statuses[outcome]})]
        if outcome in statuses
        else []
    )
    report = samples.second_deploy()
    content = {"objects": objects, "outcome": outcome, "plan": plan, "findings": [], "notes": [NOTE], **fields}
    clusters = [report.clusters[0].model_copy(update=content)]
    return report.model_copy(
        update={"runbook": "undelete", "clusters": clusters, "dry_run": outcome is Outcome.PLANNED}
    )


def reports() -> dict[str, Report]:
    rules = "prometheusrules.monitoring.coreos.com"
    refused = [row(f"{name}-rules", "refused", rules, reason=WEBHOOK, remedy="start the webhook") for name in PARTS]
    error = f"master-1: {rules}/alertmanager-main-rules (and 4 other objects) did not come back: {WEBHOOK}"
    refusal = (
        "namespace monitoring is still being deleted; remove the finalizer with `kubectl patch -n monitoring "
        """prometheuses.monitoring.coreos.com/monitoring-stack --type merge -p '{"metadata": {"finalizers": []}}'`"""
        "; then run the same command again"
    )
    return {
        "list": report_of(stack("deleted"), Outcome.CHECKED),
        "dry run": report_of(accident("planned"), Outcome.PLANNED),
        "refusal": report_of(stack("planned"), Outcome.REFUSED, refusals=[refusal]),
        "result": report_of(accident("created"), Outcome.CHANGED),
        "failure": report_of([*accident("created"), *refused], Outcome.FAILED, error),
    }
