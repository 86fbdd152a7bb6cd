"""What runs is proven, what would start next is tried, and rules judge what a trial cannot show."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from nornir_etcd.checks import VERIFY_KINDS
from nornir_etcd.etcd.answers import Alarm
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import in_other_deploy_mode
from nornir_etcd.model.observation import Kubelet, Manifests
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.gate.start import starts_to_try
from nornir_etcd.plan.gate.steps import ask_gate, gate_plan, wave_questions
from nornir_etcd.plan.safe_to_stop import evaluate_stop
from nornir_etcd.plan.start.verdict import BrokenTrial, TrialResult, start_fault
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import more_authorities
from tests.unit.checks.seen import findings
from tests.unit.plan.starts import HOST, PROGRAM, Started

MODES = ["systemd", "manifest"]
IMPOSSIBLE = Unknown("no namespaces")
BROKEN = BrokenTrial("Connection reset by peer")
PASSED = TrialResult(release="3.5.30")
QUOTA = "--quota-backend-bytes="


def may_stop(started: Started, trial: object = None, *, accept_unknown: bool = False) -> tuple[bool | None, str]:
    question = Question("machine", started.state, HOST, trials={HOST: trial})
    return evaluate_stop(question, accept_unknown=accept_unknown)


def is_tried(started: Started) -> bool:
    return bool(starts_to_try(Question("machine", started.state, HOST)))


def offline_fault(started: Started) -> str:
    fault = start_fault(started.state.member(HOST), started.state, "offline")
    return str(fault) if isinstance(fault, Fault) else ""


def with_flag(started: Started, flag: str) -> None:
    started.edit(re.search(f"{QUOTA}[0-9]+", started.definition)[0], flag)


def older_program(started: Started) -> None:
    started.set(containers=(replace(started.seen.hosts[HOST].container, image="etcd:3.5.30"),))
    started.edit("etcd Version: 3.5.30", "etcd Version: 3.4.23")


def corrupt(started: Started) -> None:
    for name, endpoint in started.seen.endpoints.items():
        started.seen.endpoints[name] = endpoint._replace(alarms=(Alarm(0, "CORRUPT"),))


@pytest.mark.parametrize("mode", MODES)
def test_if_nothing_differs_the_running_member_is_the_proof(mode: str) -> None:
    started = Started(mode)
    assert (is_tried(started), may_stop(started)[0], offline_fault(started)) == (False, True, "")


@pytest.mark.parametrize("mode", MODES)
def test_if_something_differs_the_trial_decides(mode: str) -> None:
    started = Started(mode)
    started.write(started.paths.definition)
    assert is_tried(started)
    trials = (
        PASSED,
        TrialResult("bad value"),
        TrialResult(release="3.4.23"),
        TrialResult(release="3.7.4"),
        IMPOSSIBLE,
        None,
    )
    assert [may_stop(started, trial)[0] for trial in trials] == [True, False, False, False, None, None]
    assert may_stop(started, IMPOSSIBLE, accept_unknown=True)[0]
    assert may_stop(started, BROKEN, accept_unknown=True)[0] is None


@pytest.mark.parametrize("row", ["NeedDaemonReload yes", "user 98", "variable ETCD_LOG_LEVEL=info"])
def test_a_service_can_differ_although_no_file_is_newer(row: str) -> None:
    started = Started()
    started.show(row)
    assert is_tried(started)


@pytest.mark.parametrize("mode", MODES)
def test_a_renewal_needs_no_trial_unless_the_member_does_not_serve_it(mode: str) -> None:
    started = Started(mode)
    for path in (started.paths.certificate, started.paths.key):
        started.write(path)
    assert not is_tried(started)
    started.write(started.paths.trusted_ca)
    assert may_stop(started, IMPOSSIBLE)[0]
    endpoint = started.seen.endpoints[HOST]
    started.seen.endpoints[HOST] = endpoint._replace(served_client=Unknown("alert"), served_peer=Unknown("alert"))
    assert may_stop(started, IMPOSSIBLE)[0] is None


FAULTS = {
    "--force-new-cluster": lambda started: with_flag(started, "--force-new-cluster"),
    "may not work with the data": older_program,
    "CORRUPT": corrupt,
    f"{PROGRAM} is missing": lambda started: started.remove(PROGRAM),
    "ca.pem is missing": lambda started: started.remove(started.paths.trusted_ca),
    "is empty": lambda started: started.write(started.paths.key, size=0),
    "can no longer open": lambda started: started.show(f"denied {started.paths.key}"),
    "can no longer write": lambda started: started.show(f"readonly {started.paths.data}"),
    "no CA in": lambda started: started.write(started.paths.trusted_ca, more_authorities()[0].pem.decode()),
    "no CA that its peers": lambda started: started.write(
        started.paths.certificate, more_authorities()[0].pem.decode()
    ),
    "no readable certificate": lambda started: started.write(started.paths.trusted_ca, "garbage"),
    "none of its peers": lambda started: with_flag(started, "--peer-cert-allowed-cn=other"),
    "correct --data-dir": lambda started: started.edit("--data-dir=", "--data-dir=/new"),
    "correct --listen-peer-urls": lambda started: started.edit("listen-peer-urls=https", "listen-peer-urls=http"),
    "was deleted": lambda started: started.show(f"wal /var/lib/etcd/member/wal/{0:016}-{0:016}.wal (deleted)"),
    "no longer the database": lambda started: started.show("unlocked yes"),
    "has not loaded": lambda started: started.show("LoadState bad-setting"),
    "requires docker.service": lambda started: started.show("lacks docker.service"),
    "no longer has the image": lambda started: started.show("pulls etcd:3"),
}
FORBIDDING = {"flags.force_new_cluster", "member.next_start", "version.program", "cluster.alarm"}


@pytest.mark.parametrize("cause", FAULTS)
def test_no_finding_that_forbids_a_restart_goes_with_a_yes(cause: str) -> None:
    started = Started()
    FAULTS[cause](started)
    is_safe, reason = may_stop(started, PASSED, accept_unknown=True)
    assert (is_safe, cause in reason) == (False, True), reason
    started.world.seen = started.state.observation
    assert FORBIDDING & {finding.code for finding in findings(started.world).values() if finding.severity == "critical"}


def test_every_finding_that_forbids_a_restart_has_such_a_case() -> None:
    assert {
        kind.code for kind in VERIFY_KINDS if re.search(r"not\s+(?:restart|stop|reboot)\b", repr(kind))
    } == FORBIDDING


@pytest.mark.parametrize("line", ["ExecStartPre=/bin/true", "Type=forking", "IPAddressDeny=any", "WatchdogSec=5"])
def test_a_setting_that_no_trial_covers_is_not_known(line: str) -> None:
    started = Started()
    started.edit("Restart=always", line)
    assert may_stop(started, PASSED)[0] is None


def test_a_single_member_loses_nothing_by_forcing_a_new_cluster() -> None:
    started = Started(size=1)
    with_flag(started, "--force-new-cluster")
    assert start_fault(started.state.member(HOST), started.state, "restart", trial=PASSED) is None


def test_a_step_is_judged_by_the_definition_that_it_writes() -> None:
    started = Started()
    with_flag(started, "--force-new-cluster")
    wave = [Step(HOST, Action.REPLACE_MANIFEST, "", disruptive=True)]
    (question,) = wave_questions(wave, started.state, {HOST: started.definition}, accept_downtime=False)
    assert ask_gate([replace(question, trials={HOST: PASSED})]) == (None, [])
    assert ask_gate([replace(question, trials={HOST: TrialResult("bad value")})])[0].code == "member.no_return"
    assert BROKEN.reason in ask_gate([replace(question, trials={HOST: BROKEN})])[0].problem
    refusal, (note,) = ask_gate([replace(question, trials={HOST: IMPOSSIBLE})])
    assert (refusal, IMPOSSIBLE.reason in note) == (None, True)


def test_a_plan_that_first_places_a_missing_file_is_not_refused() -> None:
    started = Started()
    started.remove(started.paths.trusted_ca)
    waves = ((Step(HOST, Action.PLACE_FILES, ""),), (Step(HOST, Action.REPLACE_MANIFEST, "", disruptive=True),))
    definitions = {HOST: started.definition}
    assert not gate_plan(Plan(waves), started.state, definitions, accept_downtime=False).refusals
    assert gate_plan(Plan(waves[1:]), started.state, definitions, accept_downtime=False).refusals


def test_only_planned_restarts_wait_for_a_trial_and_no_step_starts_a_forced_member() -> None:
    started = Started()
    started.write(started.paths.definition)
    state = started.state
    tried = set()
    for action in Action:
        questions = wave_questions([Step(HOST, action, "")], state, {HOST: started.definition}, accept_downtime=False)
        tried |= {str(action) for question in questions if starts_to_try(question)}
    assert tried == {
        "start-member",
        "restart-member",
        "replace-manifest",
        "move-member",
        "upgrade-member",
        "defragment-offline",
    }
    with_flag(started, "--force-new-cluster")
    forced = {HOST: started.state.member(HOST).definition}
    for action in (Action.START_RESTORED_MEMBER, Action.START_LEARNER):
        assert gate_plan(Plan(((Step(HOST, action, ""),),)), state, forced, accept_downtime=False).refusals


@pytest.mark.parametrize(
    ("details", "cause"),
    [
        ({"kubelets": ()}, Mentions("no kubelet runs")),
        ({"kubelets": Unknown("denied")}, Mentions("not known whether a kubelet runs")),
        ({"kubelets": (Kubelet(1, "other", "a flag", "/elsewhere"),)}, Mentions("no kubelet", "static Pods")),
        (
            {"manifests": Manifests(("etcd.bak",), ("etcd.bak",))},
            Mentions("another Pod or container named etcd: etcd.bak"),
        ),
    ],
)
def test_a_static_pod_needs_its_kubelet(details: dict[str, object], cause: Mentions) -> None:
    started = Started("manifest")
    started.set(host_details=started.seen.hosts[HOST].host_details._replace(**details))
    assert offline_fault(started) == cause


def test_a_static_pod_needs_its_image_without_a_registry() -> None:
    started = Started("manifest")
    images = started.seen.hosts[HOST].images
    started.set(images={})
    assert "no longer has the image" in offline_fault(started)
    started.set(images=dict.fromkeys(images, "sha256:other"))
    assert is_tried(started)
    started.edit("IfNotPresent", "Always")
    assert "at every start" in offline_fault(started)
    assert may_stop(started, PASSED)[0] is None


def test_an_edit_that_the_kubelet_ignores_is_a_fault() -> None:
    started = Started("manifest")
    started.edit("--name=", "--name=other")
    assert "--name in " in offline_fault(started)
    started.edit("kind: Pod", "kind: [Pod")
    assert "not valid YAML" in offline_fault(started)


@pytest.mark.parametrize(
    ("row", "cause"),
    [
        ("ActiveState inactive", "is not run by etcd.service"),
        ("outside yes", "is not run by etcd.service"),
        ("Transient yes", "is transient"),
        ("RefuseManualStart yes", "has RefuseManualStart=yes"),
        ("bound patroni.service", "patroni.service would stop"),
    ],
)
def test_systemctl_must_be_able_to_stop_and_start_it_alone(row: str, cause: str) -> None:
    started = Started()
    started.show(row)
    assert cause in offline_fault(started)


def test_a_deleted_file_with_variables_is_named_as_the_cause() -> None:
    started = Started()
    started.show("variable ETCD_WAL_DIR=/srv/wal")
    started.show("source /etc/default/etcd")
    started.remove("/etc/default/etcd")
    started.write("/etc/default")
    assert "/etc/default/etcd is missing" in offline_fault(started)


def test_a_member_that_is_yet_to_be_moved_raises_no_alarm() -> None:
    started = Started("manifest")
    member = in_other_deploy_mode(started.state.member(HOST))
    assert isinstance(start_fault(member, started.state, "restart"), Unknown)
