"""The page of the alerts, from the rules for Prometheus."""

from __future__ import annotations

from typing import Final

import yaml

from docs.generator import ROOT
from docs.generator.markdown import blocks, code, table

RULES: Final = "schedule/rules/etcd.rules.yaml"
INTRODUCTION: Final = f"""
# Alerts

`nornir-etcd init` copies these rules for Prometheus to `{RULES}` in your workspace.
[Monitor](../how-to/monitor.md) shows the setup.
"""
GROUPS: Final = {
    "etcd": """
## From etcd's own metrics

The group `etcd` has the names and thresholds of
[etcd's mixin](https://github.com/etcd-io/etcd/tree/main/contrib/mixin): remove it if you already use the mixin. It
needs a scrape job with etcd in its name, and the label `cluster` on its targets.
""",
    "nornir-etcd": """
## From the metrics of nornir-etcd

The group `nornir-etcd` uses the [metrics](metrics.md) of `verify`. It expects one run per hour, and the default values
of `etcd_renew_days`, `etcd_cert_critical_days`, `etcd_ca_warning_days` and `etcd_ca_critical_days`.

Other warnings of `verify` raise no alert, and neither do waived findings. Findings of other commands raise alerts
only until the next verification of that cluster. The alerts about backups use the newest backup in any file.
""",
}


def page() -> str:
    """Return the page."""
    sections = []
    for group in yaml.safe_load((ROOT / RULES).read_text(encoding="utf-8"))["groups"]:
        rows = [
            (
                code(rule["alert"]),
                rule["labels"]["severity"],
                rule.get("for", "at once"),
                rule["annotations"]["summary"],
                rule["annotations"]["runbook"],
            )
            for rule in group["rules"]
            if "alert" in rule
        ]
        sections += [GROUPS[group["name"]], table(["alert", "severity", "after", "what is wrong", "what to do"], rows)]
    return blocks(INTRODUCTION, *sections)
