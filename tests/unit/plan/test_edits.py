"""A text that cannot be edited stops only what would edit it, with the cause and what to change by hand."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import pytest

from nornir_etcd.deployment.files.process import HOST_MOUNTS
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.in_place import edited_in_place, flag_change_reasons, settings_as_found
from nornir_etcd.model.member_state import NOT_QUERIED, MemberState
from nornir_etcd.model.observation import ClusterObservation, FileState, HostObservation, Process
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.model.uneditable import Uneditable, manual_edit_remedy
from nornir_etcd.plan import guards
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment.edits import COMMANDS_WITHOUT_EDITS, join_refusals
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.settings import HostVariables
from tests.mentions import Mentions
from tests.unit.builders import NOW
from tests.unit.commands import CERTS, DEPLOY, MAINTAIN, MEMBERS, MOVE_LEADER, RESTORE, UPGRADE, desired_by
from tests.unit.deployment.files.services import CONFIG, ETCD, READS, SHAPES, UNIT, VARIABLES, service
from tests.unit.refused import Refused
from tests.unit.rendered import expected_text

if TYPE_CHECKING:
    from nornir_etcd.engine.command import Command
    from nornir_etcd.plan.desired import DesiredState

IN_TURN = ("`nornir-etcd safe-to-stop m1`", "at a time", "`systemctl daemon-reload && systemctl restart etcd.service`")
SCRIPT = service(ETCD, program="#!/bin/sh\nexec /opt/etcd \\\n  --experimental-max-wals=1 \\\n  --max-wals=5\n")
SHELL = service(f"/bin/sh -c '{ETCD} --name=m1 --data-dir=/data --initial-cluster=m1=https://192.0.2.1:2380'")


def found(*texts: str | None, flags: dict[str, str] | None = None, **data: Any) -> ClusterState:
    """Return a cluster that others built, with a host for each text. `flags` are those of each process."""
    data = {"etcd_preset": "found", "etcd_deploy_mode": "systemd", "etcd_data_dir": "/data", **data}
    hosts = [HostVariables(f"m{at}", f"192.0.2.{at}", (("all", data),)) for at in range(1, len(texts) + 1)]
    (cluster,), _ = load_clusters(hosts)
    pairs = list(zip(cluster.members, texts, strict=True))
    cluster = replace(
        cluster, members=tuple(replace(each, settings=settings_as_found(each, text)) for each, text in pairs)
    )
    observed = {
        each.name: HostObservation(
            each.name,
            files={UNIT: FileState("file" if text else "absent")},
            texts={UNIT: text} if text else {},
            process=Process(7, flags, HOST_MOUNTS) if flags else None,
        )
        for each, text in pairs
    }
    return cluster_state(cluster, ClusterObservation(0.0, observed, dict.fromkeys(observed, NOT_QUERIED)))


def member(text: str, flags: dict[str, str] | None = None, **data: Any) -> MemberState:
    """Return the only member of such a cluster."""
    return found(text, flags=flags, **data).members[0]


def desired(state: ClusterState, command: Command) -> DesiredState:
    """Return what a command expects."""
    texts = {}
    faults = {}
    for each in state.members:
        try:
            texts[each.name] = expected_text(each, state.cluster, templates={}, trusted=None, members=state.members)
        except Uneditable as error:
            texts[each.name] = each.definition or ""
            faults[each.name] = error.fault
    return desired_by(command, state.cluster, texts, frozenset(texts), NOW)._replace(uneditable=faults)


def refusals(state: ClusterState, command: Command) -> list[Refusal]:
    """Return why a command is refused before it is planned."""
    with patch.object(guards, "origin_refusals", return_value=[]):  # these hosts only show how etcd is started
        return [refusal for guard in command.plans.refuses for refusal in guard(desired(state, command), state)]


def test_a_script_only_stops_a_command_that_changes_its_flags() -> None:
    state = found(SCRIPT, flags={"max-wals": "5"}, etcd_extra_args={"max-wals": "7"})
    assert refusals(state, DEPLOY) == [
        Refused("file.uneditable", "m1", UNIT, f"script {ETCD}", "`--max-wals=7`", f"{ETCD} line 4", *IN_TURN)
    ]
    assert refusals(state, MAINTAIN) == refusals(state, CERTS) == refusals(state, MEMBERS) == []
    assert refusals(found(SCRIPT, flags={"max-wals": "7"}, etcd_extra_args={"max-wals": "7"}), DEPLOY) == []


def test_a_release_behind_a_script_is_installed_by_hand() -> None:
    (refusal,) = refusals(found(SCRIPT, flags={"name": "m1"}, etcd_version="3.6.5-0"), UPGRADE)
    assert refusal == Refused("file.uneditable", "m1", f"script {ETCD}", "install etcd 3.6.5")


def test_a_plain_process_is_never_stopped() -> None:
    state = found(None, None, flags={"name": "m"}, etcd_deploy_mode="process")
    (refusal,) = refusals(state, RESTORE)
    assert refusal == Refused("member.read_only", "m1, m2", "etcd_deploy_mode", "process", COMMANDS_WITHOUT_EDITS)
    assert refusals(state, MOVE_LEADER) == []


def test_a_change_by_hand_counts_in_the_spelling_of_a_configuration_file() -> None:
    data = {"etcd_extra_args": {"grpc-keepalive-interval": "1m"}}
    flags = {"config-file": CONFIG}
    with pytest.raises(Uneditable, match=f"set `grpc-keepalive-interval: 60000000000` in {CONFIG}"):
        edited_in_place(member(SCRIPT, flags, **data))
    assert edited_in_place(member(SCRIPT, flags | {"grpc-keepalive-interval": "60s"}, **data)) == SCRIPT


BOTH = service(
    f"{ETCD} --cert-file=/a \\\n --peer-cert-file=/b --cors=${{ETCD_NAME}}",
    "; --max-wals=1",
    f"{READS}\nExecStartPost=/bin/echo $ETCD_NAME",
    files={VARIABLES: "ETCD_NAME=m1\n#ETCD_NAME=old\n"},
)


@pytest.mark.parametrize(
    ("text", "flag", "value", "advice"),
    [
        (BOTH, "cert-file", "/c", ("set `--cert-file=/c`", f"{UNIT} line 5")),
        (BOTH, "name", "m2", ("set `ETCD_NAME=m2`", f"{VARIABLES} line 1")),
        (BOTH, "cors", None, ("remove --cors", f"{UNIT} line 6")),
        (BOTH, "max-wals", "2", ("add `ETCD_MAX_WALS=2`", VARIABLES)),
        (SHAPES["Patroni"], "peer-key-file", "/k", ('set `key-file: "/k"`', "peer-transport-security", CONFIG)),
        (SHAPES["Patroni"], "peer-key-file", None, ("remove key-file", "peer-transport-security", CONFIG)),
        (
            SHAPES["Patroni"],
            "peer-crl-file",
            "/c",
            ("remove peer-crl-file", "etcd_extra_args", CONFIG),
        ),
    ],
    ids=lambda value: "" if "\n" in str(value) else None,
)
def test_the_advice_names_the_place_that_counts(
    text: str, flag: str, value: str | None, advice: tuple[str, ...]
) -> None:
    assert manual_edit_remedy(member(text), {flag: value}) == Mentions(*advice, *IN_TURN)


def test_an_upgrade_translates_a_configuration_file() -> None:
    before = "name: m1\nenable-v2: true\nproxy-refresh-interval: 30000\nexperimental-snapshot-catch-up-entries: 9\n"
    before += "experimental-corrupt-check-time: 60000000000\n"
    after = "name: m1\ncorrupt-check-time: 60000000000\nsnapshot-catchup-entries: 9\n"
    text = service(f"{ETCD} --config-file={CONFIG}", files={CONFIG: before})
    assert edited_in_place(member(text, etcd_version="3.6.5-0")) == text.replace(before, after).replace(
        "3.5.16", "3.6.5"
    )


def test_an_upgrade_is_refused_for_an_unknown_flag_beside_a_configuration_file() -> None:
    text = SHAPES["one dash"].replace("--name=ignored", "--enable-v2")
    assert edited_in_place(member(text)) == text
    with pytest.raises(Uneditable) as caught:
        edited_in_place(member(text, etcd_version="3.6.5-0"))
    assert str(caught.value) == Mentions("3.6.5", "--enable-v2", "remove")


def test_an_upgrade_keeps_a_switch_on_and_an_empty_variable_off() -> None:
    files = {VARIABLES: "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=\n"}
    text = service(f"{ETCD} --experimental-memory-mlock", READS, files=files)
    variables = f"{files[VARIABLES]}ETCD_MEMORY_MLOCK=true\n"
    expected = service(ETCD, READS, files={VARIABLES: variables}).replace("3.5.16", "3.7.1")
    assert edited_in_place(member(text, etcd_version="3.7.1-0")) == expected


def test_a_broken_configuration_file_is_a_refusal_and_no_error() -> None:
    state = found(service(f"{ETCD} --config-file={CONFIG}", files={CONFIG: "name: [\n"}))
    assert flag_change_reasons(state.members) == ()
    (refusal,) = refusals(state, DEPLOY)
    assert refusal == Refused("file.uneditable", "m1", CONFIG, "YAML", "line 2")


def before_joining(state: ClusterState, host: str) -> list[Refusal]:
    """Return why a plan is refused in which a host joins."""
    planned = Plan(waves=((Step(host, Action.ADD_LEARNER, "joins"),),))
    return list(join_refusals(planned, desired(state, MEMBERS), state))


def test_no_member_is_touched_whose_text_cannot_join_again() -> None:
    assert before_joining(found(SHAPES["Patroni"], SHAPES["RHEL and Fedora"]), "m2") == []
    (refusal,) = before_joining(found(SHELL, SHELL), "m1")
    assert refusal == Refused("file.uneditable", "m1", "shell", "by hand")


def test_no_host_is_made_after_a_script() -> None:
    (refusal,) = refusals(found(SCRIPT, None), MEMBERS)
    assert refusal == Refused("file.uneditable", "m2", "copied", "m1", UNIT, "script")


def test_a_host_without_data_dir_only_joins_if_the_inventory_has_its_folder() -> None:
    text = service(f"{ETCD} --name=m1", "WorkingDirectory=/srv")
    (refusal,) = before_joining(found(text, None, etcd_data_dir="/srv/m1.etcd"), "m2")
    assert refusal == Refused("file.uneditable", "m2", "etcd_data_dir", "to /srv/m2.etcd")
    assert before_joining(found(text, None, etcd_data_dir="/srv/{{ inventory_hostname }}.etcd"), "m2") == []
