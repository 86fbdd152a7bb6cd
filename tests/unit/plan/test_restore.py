"""A restore is planned whole, and an interrupted one is completed from what the hosts show."""

from __future__ import annotations

from dataclasses import replace
from itertools import takewhile
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.backup_manifest import BackedUpMember
from nornir_etcd.model.ids import bootstrap_ids
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState, DataDirectory, FileState, HostDetails, Volume
from nornir_etcd.model.paths import layout
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.exchange import ACTIONS_WITH_ROLLBACK, has_serving_member
from nornir_etcd.plan.data.progress import backup_being_restored, interrupted_hosts
from nornir_etcd.plan.data.restoration import REVISION_BUMP, RestoreTarget
from nornir_etcd.plan.data.restore_transfer import space_refusals
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import World, authority, deployed, empty_store
from tests.unit.plan.restores import API, BACKUP, MANIFEST, planned, running
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from nornir_etcd.plan.step import Plan, Step

KEPT = FileState("file", 0o600, "0:0")
ABSENT = FileState("absent")


def carry_out(world: World, step: Step, token: str) -> None:
    """Change the world as a step of a restore does."""
    if not step.host:
        return
    node = world.nodes[step.host]
    paths = layout(node.member.settings)
    data = node.data
    assert isinstance(data, DataDirectory)
    if step.action is Action.RESTORE_DATA:
        node.data = data._replace(restored=(token,))
    elif step.action is Action.STOP_APISERVER:
        node.apiserver = None
        node.files[paths.apiserver_stopped] = KEPT
    elif step.action is Action.STOP_MEMBER:
        if not data.replaced:
            node.files[paths.stopped] = KEPT
        node.manifest = None
        node.up = False
    elif step.action is Action.REPLACE_DATA:
        assert not world.running, "a member runs"
        cluster_id, ids = bootstrap_ids(world.cluster, token)
        assert token in data.restored
        node.data = DataDirectory("member", ids[node.name], cluster_id, ("member",), replaced=(token,))
    elif step.action is Action.START_RESTORED_MEMBER:
        ids_of = bootstrap_ids(world.cluster, token)
        assert {one.data.cluster_id for one in world.nodes.values() if isinstance(one.data, DataDirectory)} == {
            ids_of[0]
        }
        world._ids = (world.cluster, ids_of)
        node.manifest = world.expected[node.name]
        node.up = True
        node.published = True
    elif step.action is Action.START_APISERVER:
        node.apiserver = API
        node.files[paths.apiserver_stopped] = ABSENT
    elif step.action is Action.KEEP_FORMER_DATA:
        node.data = data._replace(replaced=())
        node.files[paths.stopped] = ABSENT


def actions(found: Plan) -> list[str]:
    return [wave[0].action.value for wave in found.waves]


@pytest.mark.parametrize(
    ("newest", "raises"),
    [
        (100, 1),
        (REVISION_BUMP // 2, 1),
        (REVISION_BUMP + 100, 2),
        (2 * REVISION_BUMP + 100, 3),
        (2 * REVISION_BUMP - 1, 3),
    ],
)
def test_the_revision_is_raised_far_above_the_clusters_backups(newest: int, raises: int) -> None:
    restoration, _ = planned(running(), BACKUP._replace(newest=newest))
    assert restoration.bump == raises * REVISION_BUMP
    assert MANIFEST.revision + restoration.bump >= newest + REVISION_BUMP // 2


def test_a_restore_does_not_go_back_to_an_older_release_by_itself() -> None:
    world = running()
    for node in world.nodes.values():
        node.version = "3.5.30"
    refusal = planned(world, BACKUP._replace(manifest=MANIFEST.model_copy(update={"etcd_version": "3.5.30"})))[
        1
    ].refusals[0]
    assert refusal == Refused("version.older", "example", "3.5.16-0", "newer 3.5.30", "etcd_version to 3.5.30-0")
    assert planned(world)[1].steps, "the backup was made before the upgrade"


def test_hosts_that_were_replaced_must_not_start_the_former_cluster_again() -> None:
    members = tuple(
        BackedUpMember(name=name, id="1", peer_urls=(url,), client_urls=())
        for name, url in (("gone", "https://192.0.2.99:2380"), ("master-1", running().cluster.members[0].peer_url))
    )
    warning = Mentions("gone", "replaced", "switched off")
    for cluster, warned in (("example", True), ("another", False)):  # the hosts of another cluster may be in use
        manifest = MANIFEST.model_copy(update={"members": members, "cluster": cluster})
        _, found = planned(running(), BACKUP._replace(manifest=manifest))
        assert (warning in found.notes) == warned


def test_all_that_happens_is_in_the_plan_and_clients_come_last() -> None:
    _, found = planned(running())
    assert not found.refusals
    assert actions(found) == [
        "fetch-backup",
        "restore-data",
        "stop-apiserver",
        "stop-member",
        "replace-data",
        "start-restored-member",
        "compare-data",
        "start-apiserver",
        "keep-former-data",
    ]
    assert all(len(wave) == 3 for wave in found.waves[1:])
    (consent,) = found.consents
    assert (consent.kind, consent.subject) == ("restore", "example")
    assert "5 h old" in consent.text
    assert consent.text == Mentions("50 keys", "revision 100")
    assert found.steps[-1].reason == Mentions("/var/lib/etcd/member.removed-*", "delete")


def test_new_hosts_get_certificates_and_images_first() -> None:
    _, found = planned(World())
    assert not found.refusals
    steps = actions(found)
    assert steps[:4] == ["fetch-backup", "make-ca", "make-etcd-ca", "issue-client"]
    assert steps[-8:] == [
        "pull-image",
        "place-files",
        "place-apiserver-files",
        "restore-data",
        "replace-data",
        "start-restored-member",
        "compare-data",
        "keep-former-data",
    ]


@pytest.mark.costly
@pytest.mark.parametrize("stopped", range(26))
def test_a_restore_that_is_killed_after_any_step_is_completed_with_the_same_token(stopped: int) -> None:
    world = running()
    restoration, found = planned(world)
    for step in found.steps[:stopped]:
        carry_out(world, step, restoration.token)
    begun = any(step.host for step in found.steps[:stopped])
    complete = stopped >= len(found.steps)
    again, rest = planned(world, chosen="2")
    assert not rest.refusals
    assert (again.token == restoration.token) == (begun and not complete)
    assert bool(backup_being_restored(world.state)) == bool(interrupted_hosts(world.state))
    if interrupted_hosts(world.state):
        assert backup_being_restored(world.state) == MANIFEST.backup.id
        assert world.plan().refusals == (Refused("restore.interrupted", "example", "`nornir-etcd restore`"),)
    for step in rest.steps:
        carry_out(world, step, again.token)
    assert not interrupted_hosts(world.state)
    assert all(node.apiserver == API for node in world.nodes.values())
    deployed_again = world.plan()
    assert (as_lines(deployed_again.refusals), deployed_again.steps) == ((), ())


def test_a_restore_continues_while_the_kubelet_is_still_stopping_an_api_server() -> None:
    world = running()
    restoration, found = planned(world)
    for step in takewhile(lambda step: step.action is not Action.STOP_MEMBER, found.steps):
        carry_out(world, step, restoration.token)
    world[2].apiserver = ApiServerState(None, ())
    _, rest = planned(world)
    assert not rest.refusals
    assert [(step.host, step.action) for step in rest.waves[0]] == [("master-2", Action.STOP_APISERVER)]
    assert sum(step.action is Action.START_APISERVER for step in rest.steps) == 3


@pytest.mark.parametrize(
    ("servers", "down", "expected"),
    [
        ("https://127.0.0.1:2379", (), True),
        ("https://127.0.0.1:2379", (2,), True),
        ("https://127.0.0.1:2379", (1,), False),
        ("https://balancer.example.org:2379", (1,), True),
        ("https://balancer.example.org:2379", (1, 2, 3), False),
    ],
)
def test_an_api_server_only_lacks_etcd_if_none_of_its_endpoints_can_serve(
    servers: str, down: tuple[int, ...], *, expected: bool
) -> None:
    world = running()
    command = f"[kube-apiserver, '--etcd-servers={servers}']"
    manifest = f"kind: Pod\nspec: {{containers: [{{name: kube-apiserver, command: {command}}}]}}"
    world[1].apiserver = ApiServerState(parse_apiserver(manifest), ())
    for number in down:
        world[number].up = False
    assert has_serving_member(world.state, "master-1") is expected


@pytest.mark.parametrize("later", [1, 4])
def test_what_clients_have_written_since_is_not_replaced_by_former_data(later: int) -> None:
    """Only steps that cannot put the former data back are left, once an API server has started or data was kept."""
    world = running()
    restoration, found = planned(world)
    compared = next(number for number, step in enumerate(found.steps) if step.action is Action.START_APISERVER)
    for step in found.steps[: compared + later]:
        carry_out(world, step, restoration.token)
    _, rest = planned(world)
    assert rest.steps
    assert not set(ACTIONS_WITH_ROLLBACK) & {step.action for step in rest.steps}


def test_the_plan_names_what_speaks_against_the_data() -> None:
    alarmed = MANIFEST.model_copy(update={"alarms": ("CORRUPT", "9")})
    _, found = planned(running(), BACKUP._replace(manifest=alarmed))
    assert Mentions(BACKUP.name, "CORRUPT", "older backup") in found.notes
    assert f"{BACKUP.name}: saved under the alarm 9" in found.notes
    _, found = planned(running(), BACKUP._replace(manifest=None, checksum=False))
    assert Mentions("no checksum", "pages") in found.notes


def test_a_database_that_leaves_no_room_for_a_write_is_refused() -> None:
    """etcd would raise the alarm NOSPACE again at the first write."""
    _, found = planned(running(), BACKUP._replace(size=2**31 - 2**20))
    assert found.refusals[0] == Refused("restore.quota", "example", "raise")


def test_what_does_not_fit_is_refused_before_anything_is_stopped() -> None:
    world = running()
    world[2].apiserver = ApiServerState(None, ())
    newer = MANIFEST.model_copy(update={"etcd_version": "3.6.4"})
    _, found = planned(world, BACKUP._replace(manifest=newer, size=3 * 2**30))
    assert len(found.refusals) == 3
    refused = found.refusals
    assert Refused("restore.version", "example", "etcd 3.6", "3.5.16-0") in refused
    assert Refused("restore.quota", "example", "etcd_quota_backend_bytes") in refused
    assert Refused("apiserver.manifest", "master-2") in refused


def test_a_controller_that_has_lost_the_cas_gets_those_of_the_backup_and_makes_none() -> None:
    world = running()
    world.store = empty_store()
    _, found = planned(world, BACKUP._replace(cas=(authority().pem,)))
    assert not found.refusals
    assert (found.again, found.horizon) == (True, 2)
    steps = actions(found)
    assert steps[:2] == ["fetch-backup", "restore-cas"]
    assert steps.count("fetch-backup") == 1
    assert not {"make-ca", "make-etcd-ca"} & set(steps)


TARGET = RestoreTarget(
    "linux/amd64", has_zstd=True, upload_folder="/up", free=2**40, uploaded=0, abandoned=0, is_on_data_disk=True
)
MIB = 2**20


def member_with_free_space(free: int) -> MemberState:
    member = deployed().state.members[0]
    details = HostDetails(volumes={member.paths.data: Volume("/", free, writable=True, mount="/")})
    return replace(member, host=replace(member.host, host_details=details))


@pytest.mark.parametrize(
    ("changes", "needed_mib"),
    [({}, 2128), ({"is_on_data_disk": False}, 1128), ({"uploaded": 400 * MIB}, 1728), ({"abandoned": 900 * MIB}, 1228)],
)
def test_the_data_disk_needs_room_for_what_is_not_there_yet(changes: dict[str, int], needed_mib: int) -> None:
    restoration = BACKUP._replace(size=1000 * MIB, targets={"master-1": TARGET._replace(**changes)})
    assert not list(space_refusals([member_with_free_space(needed_mib * MIB)], restoration))
    (refusal,) = space_refusals([member_with_free_space(needed_mib * MIB - 1)], restoration)
    assert refusal.code == "restore.space"


def test_no_space_is_asked_for_once_the_hosts_have_the_data() -> None:
    world = running()
    restoration, plan = planned(world)
    targets = dict.fromkeys(world.nodes, TARGET._replace(free=0))
    full = BACKUP._replace(targets=targets, controller_refusal=Refusal("restore.space", "example", "full"))
    assert [refusal.code for refusal in planned(world, full)[1].refusals] == ["restore.space"] * 4
    for step in takewhile(lambda step: step.action is not Action.START_RESTORED_MEMBER, plan.steps):
        carry_out(world, step, restoration.token)
    assert planned(world, full)[1].steps[0].action is Action.START_RESTORED_MEMBER


def test_the_question_comes_with_the_amount_that_is_still_to_send() -> None:
    targets = {"master-1": TARGET._replace(uploaded=500 * MIB), "master-2": TARGET._replace(has_zstd=False)}
    _, plan = planned(deployed(), BACKUP._replace(size=1000 * MIB, compressed_size=100 * MIB, targets=targets))
    assert Mentions("250 MiB", "1000 MiB", "3 hosts", "zstd", "master-2") in plan.consents[0].warnings
