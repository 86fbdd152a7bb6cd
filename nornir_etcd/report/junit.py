"""The report as JUnit XML for CI systems, with a suite for each cluster and a case for each finding."""

import re
from collections import Counter
from collections.abc import Iterator
from xml.etree import ElementTree as ET

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.finding import Finding, Severity
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import REBOOT, TASK, StepReport, StepStatus
from nornir_etcd.report.diagnosis.text import is_diagnosed, remarks
from nornir_etcd.report.summary import finding_counts, summary_line
from nornir_etcd.report.task_output import plain_lines
from nornir_etcd.report.undelete.attention import attention_phrase
from nornir_etcd.report.usage.text import usage_sentence
from nornir_etcd.util.escape import escape_controls

_ILLEGAL = "[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]"
"""Characters that are not allowed in XML 1.0, not even as references (https://www.w3.org/TR/xml/#charsets)."""


def to_junit(report: ReportData) -> str:
    """Return the report as JUnit XML.

    Critical findings and warnings are failures of type `critical` or `warning`, because some viewers only know passed
    and failed, and a warning must not look passed. An unknown finding is an error. A finding that is waived, or that
    follows from another one, is skipped. The case `run` in each suite fails if a step failed or was refused, so that a
    run without findings does not look successful. Each of the users' tasks and each reboot is a case too.
    """
    suites = [_suite(report, cluster) for cluster in report.clusters]
    root = ET.Element("testsuites", name=_xml_text(f"nornir-etcd {report.runbook}"))
    for name in ("tests", "failures", "errors", "skipped"):
        root.set(name, str(sum(int(suite.get(name, "0")) for suite in suites)))
    root.set("time", _seconds(report))
    root.extend(suites)
    # A comment must not contain two hyphens in a row (https://www.w3.org/TR/xml/#sec-comments).
    root.append(ET.Comment(f" {re.sub('-(?=-)', '- ', _xml_text(summary_line(report)))} "))
    ET.indent(root)
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{ET.tostring(root, encoding="unicode")}\n'


def _suite(report: ReportData, cluster: ClusterData) -> ET.Element:
    cases = [_run_case(report, cluster)]
    cases += [_step_case(cluster, step) for step in cluster.plan if step.action in (TASK, REBOOT)]
    cases += _finding_cases(cluster)
    suite = ET.Element("testsuite", name=_xml_text(cluster.name), tests=str(len(cases)))
    for name, child in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
        suite.set(name, str(sum(case.find(child) is not None for case in cases)))
    suite.set("time", _seconds(report))
    suite.set("timestamp", report.started_at.strftime("%Y-%m-%dT%H:%M:%S"))
    suite.extend(cases)
    ET.SubElement(suite, "system-out").text = _xml_text(" · ".join(text for text, _ in finding_counts(cluster)))
    return suite


def _seconds(report: ReportData) -> str:
    return f"{(report.finished_at - report.started_at).total_seconds():.3f}"


def _run_case(report: ReportData, cluster: ClusterData) -> ET.Element:
    """Return the test case for the run itself. It fails if the run stopped, or if objects need attention."""
    case = ET.Element("testcase", classname=_xml_text(cluster.name), name=_xml_text(report.runbook), time="0")
    lines = [usage_sentence(cluster.usage)] if cluster.usage else []
    lines += [f"{label}: {text}" for label, text in remarks(cluster, "")]
    if lines:
        ET.SubElement(case, "system-out").text = _xml_text("\n".join(lines))
    if cluster.stopped:
        outcome = cluster.outcome.value
        errors = (step.error for step in cluster.plan if step.status is StepStatus.FAILED)
        reasons = [reason for reason in (cluster.error, *cluster.refusals, *errors) if reason]
        failure = ET.SubElement(case, "failure", message=_xml_text([*reasons, outcome][0]), type=outcome)
        failure.text = _xml_text("\n".join(reasons))
    elif attention := attention_phrase(cluster):
        ET.SubElement(case, "failure", message=attention, type="warning")
    return case


def _step_case(cluster: ClusterData, step: StepReport) -> ET.Element:
    subject = _xml_text(f"{cluster.name}.{step.host or 'controller'}")
    case = ET.Element("testcase", classname=subject, name=_xml_text(step.title), time=f"{step.seconds:.3f}")
    if step.status is StepStatus.FAILED:
        ET.SubElement(case, "failure", message=_xml_text(step.error), type=step.state)
    elif step.status is not StepStatus.DONE:
        ET.SubElement(case, "skipped", message=step.state)
    parts = (f"{step.state}: {step.reason}", plain_lines(step.diff), plain_lines(step.output))
    ET.SubElement(case, "system-out").text = _xml_text("\n".join(filter(None, parts)))
    return case


def _finding_cases(cluster: ClusterData) -> Iterator[ET.Element]:
    """Yield a case for each finding. A repeated cause gets a number, because viewers show one case for each name."""
    counts: Counter[tuple[str, str]] = Counter()
    for finding in cluster.findings:
        case = _finding_case(cluster, finding)
        counts[finding.code, finding.subject] += 1
        if is_diagnosed(finding) and (number := counts[finding.code, finding.subject]) > 1:
            case.set("name", _xml_text(f"{finding.code} ({number})"))
        yield case


def _finding_case(cluster: ClusterData, finding: Finding) -> ET.Element:
    subject = _xml_text(f"{cluster.name}.{finding.subject}")
    severity = finding.severity.value
    case = ET.Element("testcase", classname=subject, name=_xml_text(finding.code), time="0")
    details = ET.Element("system-out")
    if finding.waiver is not None:
        ET.SubElement(case, "skipped", message=_xml_text(f"{severity}, {finding.waiver.words}"))
    elif finding.cause is not None:
        cause = f"{finding.cause.subject}: {finding.cause.code}"
        ET.SubElement(case, "skipped", message=_xml_text(f"{severity}, follows from {cause}"))
    elif finding.severity not in (Severity.OK, Severity.ADVICE):
        kind = "error" if finding.severity is Severity.UNKNOWN else "failure"
        details = ET.Element(kind, message=_xml_text(finding.message), type=severity)
    lines = [finding.message, f"→ {finding.remedy}" if finding.remedy else ""]
    lines += [f"{name}: {text}" for name, text in finding.evidence.items()]
    details.text = _xml_text("\n".join(line for line in lines if line))
    case.append(details)
    return case


def _xml_text(text: str) -> str:
    """Return text that is valid in XML. Control characters are made visible, invalid characters are removed."""
    return re.sub(_ILLEGAL, "", escape_controls(text))
