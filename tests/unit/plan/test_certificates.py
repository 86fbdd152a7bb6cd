"""Which certificates are made and which hosts get files; a CA in use is never replaced."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING, Any
from unittest.mock import ANY

import pytest

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import FileState
from nornir_etcd.model.paths import layout
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates.issue import ca_file_without_key, controller_request, leaf_request
from nornir_etcd.plan.desired import Renewal
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, World, authority, deployed, differ, empty_store, full_store, pair
from tests.unit.commands import CERTS, DEPLOY, command_of
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from nornir_etcd.engine.command import Command

OTHER = make_authority("example CA", now=NOW)


def ids(world: World, *scope: str) -> list[str]:
    return [step.id for step in world.plan(scope or None, command=CERTS).steps]


def refusals(world: World) -> tuple[Refusal, ...]:
    """Return why certs is refused; deploy must be refused for the same reasons."""
    found = world.plan(command=CERTS).refusals
    assert found
    assert set(found) <= set(world.plan().refusals)
    return found


def lean(world: World) -> World:
    """Return the world without certificates on its hosts."""
    for node in world.nodes.values():
        node.placed = node.ca = None
    return world


def test_certs_makes_and_places_everything_and_restarts_nobody() -> None:
    world = lean(deployed())
    world.store = empty_store()
    assert ids(world) == [
        "controller/make-ca",
        "controller/make-etcd-ca",
        "controller/issue-client",
        *(f"master-{number}/issue-certificate" for number in (1, 2, 3)),
        *(f"master-{number}/issue-apiserver" for number in (1, 2, 3)),
        *(f"master-{number}/place-files" for number in (1, 2, 3)),
        *(f"master-{number}/place-apiserver-files" for number in (1, 2, 3)),
    ]
    world.carry_out(world.plan(command=CERTS))
    assert not ids(world)


def test_nothing_is_made_if_everything_is_there() -> None:
    assert ids(deployed()) == []


def test_certs_prepares_no_data_directory() -> None:
    assert not [name for name in ids(World()) if "prepare" in name]


@pytest.mark.parametrize("days_left", [-1, 0, 29])
def test_an_expiring_leaf_is_reissued_and_placed_on_its_host_alone(days_left: int) -> None:
    world = deployed()
    request = leaf_request(world[2].member)
    old = pair(authority(), request, now=NOW - timedelta(days=365 - days_left, hours=-1))
    world.store = world.store._replace(leaves=world.store.leaves | {"master-2": old})
    world[2].placed = (old, authority().pem)
    assert ids(world) == ["master-2/issue-certificate", "master-2/place-files"]
    reason = world.plan().steps[0].reason
    assert reason.startswith("its certificate: expire")
    world.carry_out(world.plan())
    assert not world.plan().steps


def test_a_leaf_with_more_days_left_stays() -> None:
    world = deployed()
    old = pair(authority(), leaf_request(world[2].member), now=NOW - timedelta(days=365 - 31))
    world.store = world.store._replace(leaves=world.store.leaves | {"master-2": old})
    world[2].placed = (old, authority().pem)
    assert ids(world) == []


def test_a_further_name_or_another_key_reissues_every_leaf() -> None:
    for expected in (World(etcd_extra_sans='["etcd.example"]'), World(etcd_key_type="rsa-2048")):
        world = deployed()
        world.cluster = expected.cluster
        world.expected = expected.expected
        leaves = [step.reason for step in world.plan().steps if step.action == "issue-certificate"]
        assert len(leaves) == 3
        assert all("lacks the name etcd.example" in reason or "its key is" in reason for reason in leaves)


def test_the_controllers_own_certificate_is_renewed_without_touching_a_host() -> None:
    world = deployed()
    old = pair(authority(), controller_request(world.cluster), now=NOW - timedelta(days=360))
    world.store = world.store._replace(client=old)
    assert ids(world) == ["controller/issue-client"]


def test_only_selected_hosts_get_certificates() -> None:
    world = lean(deployed())
    world.store = world.store._replace(leaves={})
    assert ids(world, "master-2") == ["master-2/issue-certificate", "master-2/place-files"]


def test_a_leaf_of_another_ca_is_reissued() -> None:
    world = deployed()
    foreign = pair(OTHER, leaf_request(world[1].member))
    world.store = world.store._replace(leaves=world.store.leaves | {"master-1": foreign})
    step = world.plan().steps[0]
    assert (step.id, "not signed by the CA" in step.reason) == ("master-1/issue-certificate", True)


@pytest.mark.parametrize("where", ["ca_dir", "etcd", "both"])
def test_a_host_with_another_ca_is_refused(where: str) -> None:
    world = deployed()
    node = world[2]
    assert node.placed is not None
    if where in {"ca_dir", "both"}:
        node.ca = OTHER.pem
    if where in {"etcd", "both"}:
        node.placed = (pair(OTHER, leaf_request(node.member)), OTHER.pem)
    refused = refusals(world)
    paths = layout(node.member.settings)
    named = paths.ca if where in {"ca_dir", "both"} else f"{paths.etcd}/ca.pem"
    assert Refused("ca.other", "master-2", named, "certs/example") in refused
    assert any("never replaces a CA" in line or "rsync -a CONTROLLER:" in line for line in as_lines(refused))


@pytest.mark.parametrize("text", [OTHER.pem, b"no certificate"])
def test_a_ca_that_was_overwritten_on_a_host_is_placed_again(text: bytes) -> None:
    world = deployed()
    node = world[2]
    assert node.placed is not None
    node.placed = (node.placed[0], text)
    assert [step.id for step in world.plan().steps] == ["master-2/place-files"]


def test_another_ca_on_all_hosts_is_refused_and_not_replaced() -> None:
    world = deployed()
    for node in world.nodes.values():
        assert node.placed is not None
        node.placed = (node.placed[0], OTHER.pem)
    assert refusals(world).count(Refused("ca.other", ANY, "another CA")) == 3


@pytest.mark.parametrize("placed", [False, True])
def test_a_host_with_a_ca_is_refused_if_the_folder_has_none(*, placed: bool) -> None:
    world = deployed()
    world.store = empty_store()
    for node in world.nodes.values():
        if placed:
            node.ca = None
        else:
            node.placed = None
    assert refusals(world).count(Refused("ca.missing", ANY, "certs/example", "copy", "ca.pem")) == 3


def test_a_folder_with_certificates_and_without_their_ca_is_refused() -> None:
    world = World()
    world.store = full_store()._replace(ca=Pair())
    assert Refused("ca.missing", "example", "certs/example", "holds certificates", "ca.pem") in refusals(world)


def test_a_ca_that_differs_in_white_space_alone_is_the_same_and_stays_as_it_is() -> None:
    world = deployed()
    world[2].ca = authority().pem.replace(b"\n", b"\r\n") + b"\n"
    assert ids(world) == []


def test_a_ca_that_is_there_is_never_rewritten() -> None:
    world = deployed()
    kept = authority().pem + b"\n"
    world[2].ca = kept
    world[2].placed = None
    (step,) = world.plan().steps
    assert step.id == "master-2/place-files"
    assert f"{layout(world[2].member.settings).ca} is absent" not in step.reason
    world.carry_out(world.plan())
    assert world[2].ca == kept


def test_a_private_key_in_the_file_of_a_ca_is_taken_out_and_its_certificates_stay() -> None:
    world = deployed()
    world[2].ca = authority().pem + keys.dump_key(authority().key)
    (step,) = world.plan().steps
    assert (step.id, step.reason) == ("master-2/place-files", "/etc/kubernetes/pki/ca.pem holds a private key")


def test_a_private_key_stays_if_nobody_else_can_read_it_or_it_may_be_the_only_one() -> None:
    """Somebody may sign with it, such as a controller manager of Kubernetes."""
    world = deployed()
    world[2].ca = authority().pem + keys.dump_key(keys.make_key("ecdsa-p256"))
    assert ids(world) == []
    world[2].ca = authority().pem + keys.dump_key(authority().key)
    seen = MemberState.of(world[2].member, world.observe().hosts["master-2"])
    path = seen.paths.ca

    def without(**host: Any) -> bytes | None:
        return ca_file_without_key(replace(seen, host=replace(seen.host, **host)), world.store)

    assert without() == authority().pem
    odd = b"dh parameters\n"
    assert without(texts={path: (keys.dump_key(authority().key) + odd).decode()}) == odd, (
        "no certificate is needed for it"
    )
    assert without(files={path: seen.host.files[path]._replace(mode=0o600)}) is None


def test_a_ca_that_is_absent_is_placed() -> None:
    world = deployed()
    world[2].ca = None
    (step,) = world.plan().steps
    assert (step.id, step.reason) == ("master-2/place-files", "/etc/kubernetes/pki/ca.pem is absent")


@pytest.mark.parametrize(
    ("path", "state", "reason"),
    [
        ("etcd", FileState("directory", mode=0o755), Mentions("/etc/kubernetes/pki/etcd", "mode 0755", "0700")),
        ("etcd/etcd-key.pem", None, Mentions("/etc/kubernetes/pki/etcd/etcd-key.pem", "mode 0644", "0600")),
        ("etcd/etcd.pem", FileState("absent"), Mentions("/etc/kubernetes/pki/etcd/etcd.pem is absent")),
        ("etcd/etcd.pem", FileState("link", 0o644, sha256="0", target="x"), Mentions("pki/etcd/etcd.pem differs")),
        (
            "etcd.pem",
            FileState("file", 0o644),
            Mentions("/etc/kubernetes/pki/etcd.pem", "a file", "link to etcd/etcd.pem"),
        ),
        (
            "etcd.pem",
            FileState("link", target="x.pem"),
            Mentions("etcd.pem", "link to x.pem", "link to etcd/etcd.pem"),
        ),
        ("etcd-key.pem", FileState("absent"), Mentions("etcd-key.pem", "missing", "link to etcd/etcd-key.pem")),
    ],
)
def test_a_file_that_differs_is_placed_again(path: str, state: FileState | None, reason: Mentions) -> None:
    world = deployed()
    whole = f"/etc/kubernetes/pki/{path}"
    world[3].files = {whole: state or world[3].observed_files()[whole]._replace(mode=0o644)}
    (step,) = world.plan().steps
    assert step.id == "master-3/place-files"
    assert step.reason == reason


def test_files_are_placed_before_a_manifest_that_differs_and_after_the_certificates_are_made() -> None:
    world = lean(deployed())
    world.store = world.store._replace(leaves={})
    differ(world[1])
    assert [[step.id for step in wave] for wave in world.plan().waves] == [
        [f"master-{number}/issue-certificate" for number in (1, 2, 3)],
        *([f"master-{number}/place-files"] for number in (1, 2, 3)),  # what is wrong with one is seen before the next
        ["master-1/replace-manifest"],
    ]


def test_a_renewal_that_is_asked_for_is_of_every_certificate() -> None:
    world = deployed()
    planned = world.plan(command=command_of("certs_renew", force=True))
    assert [step.action for step in planned.steps] == [
        "issue-client",
        *(["issue-certificate"] * 3),
        *(["place-files"] * 3),
    ]
    assert all("renewal was asked for" in step.reason for step in planned.steps[:4])
    assert not any(step.disruptive for step in planned.steps)


def test_a_renewal_within_days_is_of_those_that_have_fewer() -> None:
    world = deployed()
    soon = pair(authority(), leaf_request(world[2].member), NOW - timedelta(days=300))  # 65 days left
    world.store = world.store._replace(leaves=world.store.leaves | {"master-2": soon})
    world[2].placed = (soon, authority().pem)
    assert not world.plan(command=CERTS).steps
    planned = world.plan(command=command_of("certs_renew", within=100))
    assert [step.id for step in planned.steps] == ["master-2/issue-certificate", "master-2/place-files"]
    assert planned.steps[0].reason == Mentions("65 days", "100")


def test_expired_certificates_are_renewed_side_by_side_if_no_quorum_answers() -> None:
    world = deployed()
    for node in world.nodes.values():
        old = pair(authority(), leaf_request(node.member), NOW - timedelta(days=400))
        world.store = world.store._replace(leaves=world.store.leaves | {node.name: old})
        node.placed = (old, authority().pem)
        node.up = False
    planned = world.plan(command=CERTS)
    assert [[step.action for step in wave] for wave in planned.waves] == [
        ["issue-certificate"] * 3,
        ["place-files"] * 3,  # one member alone cannot become healthy
    ]


@pytest.mark.parametrize("address", ["198.51.100.9", "[2001:db8::9]", "former.example.org"])
def test_a_certificate_without_the_address_at_which_peers_see_a_member_is_refused(address: str) -> None:
    host = address.strip("[]")
    world = deployed()
    world.entries["master-1"] = replace(world.entry(world[1]), peer_urls=(f"https://{address}:2380",))
    (refused,) = world.plan(command=CERTS).refusals
    assert refused == Refused(
        "certificate.address", "master-1", "192.0.2.11", f"not for {host}", "`nornir-etcd members apply`"
    )
    assert "run `nornir-etcd members apply`" in world.refusals()
    assert as_lines(world.plan(["master-2"], command=CERTS).refusals) == ()
    named = deployed(etcd_extra_sans=(host,))
    named.entries["master-1"] = replace(named.entry(named[1]), peer_urls=(f"https://{address}:2380",))
    assert as_lines(named.plan(command=CERTS).refusals) == ()


@pytest.mark.parametrize("command", [CERTS, DEPLOY])
def test_a_host_that_is_down_does_not_keep_the_others_from_new_certificates(command: Command) -> None:
    world = deployed()
    world.store = world.store._replace(leaves=world.store.leaves | dict.fromkeys(world.names, Pair()))
    world[3].error = Unknown("master-3: no route to host")
    world[3].up = False
    down, others = as_lines(world.plan(command=command).refusals)
    name = "certs renew" if command == CERTS else "deploy"
    assert "no route" in down
    assert f"run `nornir-etcd {name} --hosts master-1,master-2`" in others
    planned = world.plan(["master-1", "master-2"], command=command)
    assert {step.host for step in planned.steps} == {"", "master-1", "master-2"} - {""}


def test_the_command_for_the_others_has_the_options_of_the_refused_one() -> None:
    world = deployed()
    world[3].error = Unknown("master-3: no route to host")
    world[3].up = False
    renewal = Renewal(within=60, force=True)
    *_, others = as_lines(world.plan(command=command_of("certs_renew", **renewal._asdict())).refusals)
    assert "`nornir-etcd certs renew --hosts master-1,master-2 --within 60 --force`" in others


def test_a_command_for_the_others_is_only_named_if_it_works_and_changes_something() -> None:
    world = deployed()
    world[3].error = Unknown("master-3: no route to host")
    world[3].up = False
    assert as_lines(world.plan(command=CERTS).refusals) == ("master-3: no route to host",)
    differ(world[1])  # its restart would cost the quorum
    assert as_lines(world.plan().refusals) == ("master-3: no route to host",)
