"""Every finding can be looked up, with a cause and a remedy that name only what exists."""

import re
from functools import cache

import pytest

from docs.generator import ROOT, findings
from nornir_etcd.checks import KINDS
from nornir_etcd.checks.kinds import NOTHING, Check, Checks, Finding, always
from nornir_etcd.checks.slowness import codes
from nornir_etcd.settings.defaults import Settings
from tests.unit.advice import OWN, unknown_words

CODES = {kind.code for kind in KINDS}
TEXT = " ".join(" ".join(kind.description for kind in KINDS).split())


@cache
def sources() -> dict[str, str]:
    package = ROOT / "nornir_etcd"
    return {str(path.relative_to(package)): path.read_text(encoding="utf-8") for path in package.rglob("*.py")}


def test_every_check_has_a_cause_and_a_remedy() -> None:
    texts = {kind.code: findings.paragraphs(kind) for kind in KINDS}
    assert [code for code, text in texts.items() if not (text["Cause"] and text["Remedy"])] == []


def test_every_code_has_one_heading() -> None:
    assert sorted(re.findall(r"(?m)^### (.*)", findings.page())) == sorted(CODES)


def test_no_finding_is_made_without_a_kind_on_the_page() -> None:
    declaration = r'\.(?:member|cluster)\(\s*"([a-z_]+\.[a-z_.]+)",'
    declared = {code for source in sources().values() for code in re.findall(declaration, source)}
    assert declared == CODES - {"waiver.expired", "runbook.file", *(kind.code for kind in codes.KINDS)}
    makers = {
        path for path, source in sources().items() if re.search(r"(?m)^(?!class |>>> |\.\.\. ).*\bFinding\(", source)
    }
    # The last one makes cluster.quorum.
    assert makers == {"checks/kinds.py", "checks/waivers.py", "checks/runbook_files.py", "checks/absence.py"}


def test_a_text_about_severities_names_the_worst() -> None:
    texts = {kind: findings.paragraphs(kind)["Severity"] for kind in KINDS}
    assert [kind.code for kind, text in texts.items() if text and kind.worst not in text] == []


def test_a_check_for_only_some_subjects_says_for_which() -> None:
    limited = [kind for kind in KINDS if kind.only is not always]
    assert [kind.code for kind in limited if not (kind.only.__doc__ or "").startswith("Only ")] == []


@pytest.mark.parametrize("line", sorted(set(re.findall(OWN, TEXT))))
def test_an_advised_command_exists_with_its_options(line: str) -> None:
    assert unknown_words(line) == []


def test_the_settings_and_findings_that_are_named_exist() -> None:
    assert set(re.findall(r"`([a-z]+(?:_[a-z]+)+)[`:]", TEXT)) <= set(Settings.model_fields)
    assert set(re.findall(r"`([a-z]+(?:\.[a-z_]+)+)`", TEXT)) <= CODES


def test_a_check_of_a_user_needs_only_its_question() -> None:
    checks = Checks()

    @checks.cluster("site.rack", NOTHING, "warning")
    def _rack(check: Check) -> Finding:
        """Are the members in different racks?"""
        return check.ok("they are")

    assert [(kind.asks, kind.description) for kind in checks.kinds] == [("Are the members in different racks?", "")]
