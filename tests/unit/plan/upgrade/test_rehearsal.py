"""Where rehearsals stand in the plan of an upgrade, and with which flags a release starts on a copy."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.unit import join_parts
from nornir_etcd.etcd.versions import Version
from nornir_etcd.model.definition import command_flags
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.plan.upgrade.rehearsal import Rehearsal, flags_for_copy
from tests.unit.builders import deployed, manifests
from tests.unit.commands import UPGRADE, command_of
from tests.unit.plan.apiservers import OWN, with_apiservers
from tests.unit.plan.rollout import planned
from tests.unit.plan.upgrade.clusters import done, upgrading
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from nornir_etcd.engine.command import Command
    from tests.unit.builders import World

REHEARSE = command_of("upgrade", rehearse_only=True)


def waves(world: World, *inputs: object, command: Command = UPGRADE) -> list[str]:
    world.inputs = inputs
    plan = planned(world, command=command)
    assert not plan.refusals
    return [f"{''.join(step.host[-1] for step in wave)}/{wave[0].action}" for wave in plan.waves]


def test_all_are_rehearsed_first_and_each_again_before_it_gives_up_anything() -> None:
    assert waves(upgrading()) == [
        *("123/rehearse-upgrade", "1/upgrade-member"),
        *("3/rehearse-again", "3/upgrade-member"),
        *("2/rehearse-again", "2/move-leader", "2/upgrade-member"),
    ]
    assert waves(done(1))[:2] == ["23/rehearse-upgrade", "3/upgrade-member"]
    assert not [wave for wave in waves(upgrading(), Rehearsal("skip")) if "rehearse" in wave]


def test_no_api_server_is_changed_before_the_rehearsal() -> None:
    world = with_apiservers(upgrading(), OWN)
    assert waves(world, EndpointOptions(all_members=True))[:4] == [
        *("123/rehearse-upgrade", "1/replace-etcd-servers", "1/rehearse-again", "1/upgrade-member")
    ]


def test_an_older_minor_is_rehearsed_on_converted_data_only() -> None:
    world = upgrading(3, "3.6.14-0", "3.5.36-0")
    assert waves(world)[:3] == ["2/enable-downgrade", "13/enable-downgrade", "123/rehearse-upgrade"]
    assert planned(world, command=REHEARSE).refusals[0] == Refused("upgrade.not_rehearsed", "example", "converted")


def test_a_rehearsal_alone_stops_nothing_and_needs_no_new_release() -> None:
    assert waves(upgrading(), command=REHEARSE) == waves(deployed(), command=REHEARSE) == ["123/rehearse-upgrade"]
    assert waves(upgrading(1), command=REHEARSE) == ["1/rehearse-upgrade"]


def test_a_copy_gets_the_flags_that_concern_its_data_and_none_that_leads_out_of_it() -> None:
    more = ["max-learners=2", "pre-vote", "wal-dir=wal", "log-outputs=etcd.log", "next-file=/etc/x", "max-wals=$(WALS)"]
    more += ["force-new-cluster", "auth-token=jwt,priv-key=/k", "auto-compaction-mode=", "misspelt=1"]
    manifest = manifests(etcd_version="3.6.14-0")["master-1"]
    manifest = manifest.replace("    - etcd\n", "    - etcd\n" + "".join(f"    - --{flag}\n" for flag in more))
    flags = flags_for_copy(manifest, Version(3, 6, 14), "/copy")
    assert {"--max-learners=2", "--pre-vote=true", "--data-dir=/copy", "--name=master-1", "--misspelt=1"} <= set(flags)
    assert f"--feature-gates={command_flags(manifest)['feature-gates']}" in flags
    for word in ("192.0.2.", "/etc", "/var", "https", "wal", "etcd.log", "force", "jwt", "compaction-mode"):
        assert word not in " ".join(flags)


def test_a_variable_that_is_no_flag_does_not_keep_a_services_copy_from_starting() -> None:
    unit = "[Service]\nEnvironment=ETCD_ROLE=main ETCD_SNAPSHOT_COUNT=7 ETCD_ENABLE_V2=true\nExecStart=/usr/bin/etcd\n"
    flags = flags_for_copy(join_parts({"/etc/systemd/system/etcd.service": unit}), Version(3, 5, 30), "/copy")
    assert flags[:3] == ["--snapshot-count=7", "--enable-v2=true", "--data-dir=/copy"]
