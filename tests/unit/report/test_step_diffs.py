"""A dry run shows each diff once, and hides no difference between hosts but their names and addresses."""

import pytest

from nornir_etcd.model.definition import definition_diff
from nornir_etcd.report.html import to_html
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import ClusterReport, Outcome, StepStatus
from nornir_etcd.report.step_diffs import step_diffs
from tests.mentions import Mentions
from tests.unit.report import samples

HOSTS = {"m1": "10.0.0.1", "m2": "10.0.0.11", "m3": "fd00::3"}
URLS = {"m1": "https://10.0.0.1:2379", "m2": "https://10.0.0.11:2379", "m3": "https://[fd00::3]:2379"}


def planned(texts: dict[str, str], before: str | None = "old\n") -> ClusterReport:
    diffs = {host: definition_diff(before, f"{text}\n", "/etcd.yaml") for host, text in texts.items()}
    steps = [samples.step(host, "start-member", "", diff=diffs[host], status=StepStatus.PLANNED) for host in diffs]
    members = [samples.member(name, address) for name, address in HOSTS.items()]
    return ClusterReport(name="example", outcome=Outcome.PLANNED, members=members, plan=steps)


def own(host: str) -> str:
    return f"--name={host}\n--listen={URLS[host]}\n--cluster={','.join(URLS.values())}"


def test_diffs_that_differ_in_own_names_and_addresses_are_one() -> None:
    cluster = planned({host: own(host) for host in HOSTS})
    (diff,) = step_diffs(cluster)
    assert diff.heading == Mentions("all members: start-member", "m1", "differ", lines=1)
    assert [diff.hosts for diff in step_diffs(cluster, each_host=True)] == list(HOSTS)
    report = samples.report("deploy", cluster)
    page = to_html(report)
    assert to_markdown(report).count("+--name=") == 1
    assert (page.count('<details class="change" open>'), page.count('<details class="change">')) == (1, 2)


def test_lists_of_all_members_that_begin_with_the_own_one_are_one() -> None:
    servers = {host: ",".join(dict.fromkeys([URLS[host], *URLS.values()])) for host in HOSTS}
    assert [diff.hosts for diff in step_diffs(planned(servers))] == ["all members"]


@pytest.mark.parametrize("other", [own("m1"), own("m2").replace("2379", "2380", 1), f"{own('m2')}\n--more"])
def test_any_other_difference_is_shown(other: str) -> None:
    cluster = planned({"m3": own("m3"), "m2": other})
    assert [diff.hosts for diff in step_diffs(cluster)] == ["m3", "m2"]


def test_a_new_file_is_only_shown_with_verbose(capsys: pytest.CaptureFixture[str]) -> None:
    report = samples.report("deploy", planned({host: own(host) for host in HOSTS}, None), dry_run=True)
    report.print()
    brief = capsys.readouterr().out
    report.print(verbose=True)
    assert Mentions("all members: start-member", "creates /etcd.yaml", "3 lines", "-v") in brief.splitlines()
    assert (brief.count("+--name="), capsys.readouterr().out.count("+--name=")) == (0, 3)
