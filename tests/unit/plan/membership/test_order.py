"""Membership is changed in the safest order, never below quorum, and from wherever a run was ended."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import cache
from itertools import permutations
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import DataDirectory, FileState, HostObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.live import LiveMember
from nornir_etcd.plan.members import differences as compared
from nornir_etcd.plan.members.order import Stage, in_safe_order, stages
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.effort import examples
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_etcd.model.cluster import Member
    from nornir_etcd.plan.members.differences import MembershipChange

CLUSTER = 0xC1
EMPTY = DataDirectory("empty")
GUARD = DataDirectory("guard")
UNREAD = Unknown("no route to host")
PUBLISHED = ("https://192.0.2.1:2379",)


@dataclass(frozen=True)
class Host:
    """A host of the inventory, and what is on it."""

    name: str
    peer_url: str
    data: DataDirectory | Unknown
    advertised: str = ""  # the peer URL in its manifest; empty if none can be read there
    stopped: bool = False  # it is known to have no manifest
    idle: bool = False  # it is known that no etcd runs
    damage: str = ""
    holds: bool = False  # it has certificates of etcd

    @property
    def state(self) -> MemberState:
        member = deployed_member()
        paths = layout(member.settings)
        flag = f"--initial-advertise-peer-urls={self.advertised}"
        files = {paths.etcd: FileState("directory" if self.holds else "absent")}
        if self.stopped or self.advertised:
            files[paths.definition] = FileState("absent" if self.stopped else "file")
        text = f"kind: Pod\nspec: {{containers: [{{name: etcd, args: ['{flag}']}}]}}"
        texts = {paths.definition: text} if self.advertised and not self.stopped else {}
        containers = () if self.idle else NOT_READ
        host = HostObservation(self.name, files=files, texts=texts, data=self.data, containers=containers)
        return MemberState(self.name, urlsplit(self.peer_url).hostname or "", member.settings, host=host)


@cache
def deployed_member() -> Member:
    return deployed(1)[1].member


def differences(
    hosts: Sequence[Host], entries: Sequence[LiveMember], cluster_id: int, leaving: Sequence[Host] = ()
) -> compared.Differences:
    corrupt = {one.name: one.damage for one in hosts if one.damage}
    absent = deployed_member().settings.model_copy(update={"etcd_member": "absent"})
    states = [*(one.state for one in hosts), *(replace(one.state, settings=absent) for one in leaving)]
    return compared.member_differences(states, entries, cluster_id, corrupt)


def data(number: int) -> DataDirectory:
    return DataDirectory("member", number, CLUSTER)


def url(number: int) -> str:
    return f"https://192.0.2.{number}:2380"


def entry(number: int, *, healthy: bool | None = True, **changed: object) -> LiveMember:
    made = LiveMember(number, f"m{number}", (url(number),), PUBLISHED, is_learner=False, healthy=healthy)
    return replace(made, **changed)  # type: ignore[arg-type]  # by name


def host(number: int, on_it: DataDirectory | Unknown | None = None, /, **changed: object) -> Host:
    """Return the host of the member of that number, by default with its data."""
    made = Host(f"m{number}", url(number), on_it or data(number))
    return replace(made, **changed)  # type: ignore[arg-type]  # by name


def margin(entries: Sequence[LiveMember]) -> Margin:
    voters = [one for one in entries if not one.is_learner]
    return Margin(sum(one.healthy is True for one in voters), len(voters))


def sequence(
    hosts: Sequence[Host], entries: Sequence[LiveMember], leaving: Sequence[Host] = ()
) -> tuple[compared.Differences, tuple[Stage, ...]]:
    found = differences(hosts, entries, CLUSTER, leaving)
    order, stuck = in_safe_order(found.changes)
    assert not stuck
    return found, stages(order, margin(entries))


def told(
    hosts: Sequence[Host], entries: Sequence[LiveMember], leaving: Sequence[Host] = ()
) -> list[tuple[str, str, str, int, int]]:
    """Return purpose, action, name, healthy voters and voters after each step."""
    found, steps = sequence(hosts, entries, leaving)
    assert not found.refusals
    return [(s.change.purpose, s.action, s.change.name, s.after.staying, s.after.voters) for s in steps]


def named(hosts: Sequence[Host], entries: Sequence[LiveMember], leaving: Sequence[Host] = ()) -> list[tuple[str, str]]:
    """Return action and name of each step."""
    return [(action, name) for _, action, name, _, _ in told(hosts, entries, leaving)]


def gone(*numbers: int) -> list[Host]:
    """Return hosts that the inventory names as leaving, and that cannot be read."""
    return [host(number, UNREAD) for number in numbers]


def join(name: str, purpose: str, before: int, of: int | None = None) -> list[tuple[str, str, str, int, int]]:
    """Return what a join takes, where so many voters are healthy before it."""
    of = before if of is None else of
    return [
        (purpose, "add-learner", name, before, of),
        (purpose, "start-learner", name, before, of),
        (purpose, "promote-member", name, before + 1, of + 1),
    ]


def joined(name: str) -> list[tuple[str, str]]:
    return [(action, name) for _, action, _, _, _ in join(name, "add", 1)]


def test_what_matches_the_inventory_is_left_as_it_is() -> None:
    assert told([host(1), host(2), host(3)], [entry(1), entry(2), entry(3)]) == []


def test_one_grows_to_three_one_learner_after_the_other() -> None:
    hosts = [host(1), host(2, EMPTY), host(3, GUARD)]
    assert told(hosts, [entry(1)]) == [*join("m2", "add", 1), *join("m3", "add", 2)]
    _, steps = sequence(hosts, [entry(1)])
    assert not any(step.needs_acknowledgement for step in steps)
    assert steps[2].min_margin == Margin(2, 2)


def test_three_grow_to_five_without_a_state_that_survives_nothing() -> None:
    hosts = [host(n) for n in (1, 2, 3)] + [host(4, EMPTY), host(5, EMPTY)]
    _, steps = sequence(hosts, [entry(1), entry(2), entry(3)])
    assert [(step.after.voters, step.min_margin.spare) for step in steps] == [
        (3, 1),
        (3, 1),
        (4, 1),
        (4, 1),
        (4, 1),
        (5, 2),
    ]
    assert not any(step.needs_acknowledgement for step in steps)


def test_a_dead_member_goes_before_its_replacement_comes() -> None:
    hosts = [host(1), host(2), host(4, EMPTY)]
    entries = [entry(1), entry(2), entry(3, healthy=False)]
    assert told(hosts, entries, gone(3)) == [("remove", "remove-member", "m3", 2, 2), *join("m4", "add", 2)]
    assert not any(step.needs_acknowledgement for step in sequence(hosts, entries, gone(3))[1])


@pytest.mark.parametrize("healthy", [True, None])
def test_a_member_that_may_serve_goes_after_the_new_one_has_come(*, healthy: bool | None) -> None:
    steps = named([host(1), host(2), host(4, EMPTY)], [entry(1), entry(2), entry(3, healthy=healthy)], gone(3))
    assert steps == [*joined("m4"), ("remove-member", "m3")]


@pytest.mark.parametrize("lost", [EMPTY, GUARD, DataDirectory("absent")])
def test_a_member_that_lost_its_data_is_removed_and_rejoins(lost: DataDirectory) -> None:
    assert told([host(1), host(2), host(3, lost)], [entry(1), entry(2), entry(3, healthy=False)]) == [
        ("repair", "set-data-aside", "m3", 2, 3),
        ("repair", "remove-member", "m3", 2, 2),
        *join("m3", "repair", 2),
    ]


@pytest.mark.parametrize(("healthy", "before"), [(True, 3), (False, 2), (None, 2)])
def test_a_member_with_corrupt_data_is_stopped_if_the_others_are_a_quorum(*, healthy: bool | None, before: int) -> None:
    """It is none of them whatever it says of itself, from the moment at which its data are moved."""
    hosts = [host(1), host(2), host(3, damage="alarm CORRUPT")]
    entries = [entry(1), entry(2), entry(3, healthy=healthy)]
    steps = sequence(hosts, entries)[1]
    assert steps[0].before == Margin(before, 3)
    assert (steps[0].action, steps[0].after) == ("set-data-aside", Margin(2, 3))
    assert (steps[1].action, steps[1].after) == ("remove-member", Margin(2, 2))
    assert [step.action for step in steps[2:]] == ["add-learner", "start-learner", "promote-member"]
    assert steps[0].stops is (healthy is not False)
    assert not any(step.stops for step in steps[1:])
    assert {step.change.damage for step in steps} == {"alarm CORRUPT"}


def test_a_dead_member_goes_before_another_ones_data_are_set_aside() -> None:
    """The first widens the margin, the second does not."""
    hosts = [*(host(n) for n in (1, 2, 3, 6)), host(5, EMPTY)]
    entries = [*(entry(n) for n in (1, 2, 3)), entry(4, healthy=False), entry(5, healthy=False), entry(6)]
    assert named(hosts, entries, gone(4))[:3] == [
        ("remove-member", "m4"),
        ("set-data-aside", "m5"),
        ("remove-member", "m5"),
    ]
    hosts = [host(1), host(2), host(3, EMPTY, stopped=True), host(4, damage="alarm CORRUPT"), host(5)]
    entries = [entry(1), entry(2), *(entry(n, healthy=False) for n in (3, 4)), entry(5)]
    assert named(hosts, entries)[:3] == [("remove-member", "m3"), ("set-data-aside", "m4"), ("remove-member", "m4")]


def test_one_of_two_voters_is_removed_before_it_stops() -> None:
    steps = named([host(1), host(2, damage="alarm CORRUPT")], [entry(1), entry(2)])
    assert steps[:3] == [("remove-member", "m2"), ("set-data-aside", "m2"), ("add-learner", "m2")]


def test_a_member_with_corrupt_data_stays_if_the_others_are_no_quorum() -> None:
    hosts = [host(1), host(2, damage="alarm CORRUPT"), host(3)]
    refusals = refused(hosts, [entry(1), entry(2), entry(3, healthy=False)])
    assert refusals == Refused("quorum.lost", "m2", "set-data-aside", Margin(1, 3))
    refusals = refused([host(1, damage="alarm CORRUPT")], [entry(1)])
    assert refusals == Refused("quorum.lost", "m1", Margin(0, 1))


def test_a_host_with_its_data_at_another_address_is_re_addressed() -> None:
    hosts = [host(1), host(2), host(3, peer_url=url(33))]
    assert told(hosts, [entry(1), entry(2), entry(3)]) == [
        ("re-address", "update-peer-url", "m3", 2, 3),
        ("re-address", "readdress-member", "m3", 3, 3),
    ]
    update, readdress = sequence(hosts, [entry(1), entry(2), entry(3)])[1]
    assert update.min_margin == Margin(2, 3)
    assert update.stops
    assert update.needs_acknowledgement
    assert readdress.after == Margin(3, 3)


@pytest.mark.parametrize("healthy", [True, False])
def test_a_member_whose_manifest_is_of_another_address_than_the_lists_gets_that_of_the_list(*, healthy: bool) -> None:
    hosts = [host(1), host(2), host(3, advertised=url(33))]
    (step,) = sequence(hosts, [entry(1), entry(2), entry(3, healthy=healthy)])[1]
    assert (step.change.purpose, step.action) == ("re-address", "readdress-member")
    assert (step.during, step.after) == (Margin(2, 3), Margin(3, 3))


def test_a_member_that_is_down_with_its_data_and_no_manifest_is_started() -> None:
    """What a repair was to move aside that was ended in between: corrupt data show themselves again, or are none."""
    hosts = [host(1), host(2), host(3, stopped=True)]
    assert told(hosts, [entry(1), entry(2), entry(3, healthy=False)]) == [("start", "readdress-member", "m3", 3, 3)]
    assert not differences(hosts, [entry(1), entry(2), entry(3, healthy=None)], CLUSTER).changes


def test_a_host_that_took_over_a_name_is_added_after_the_former_one_is_gone() -> None:
    """Two members of one name would be one with two URLs in --initial-cluster."""
    hosts = [host(1), host(2), host(3), host(4, EMPTY), host(5, EMPTY, name="m9")]
    entries = [entry(1), entry(2), entry(3), entry(9)]
    (former,) = gone(9)
    steps = named(hosts, entries, [replace(former, name="former")])
    assert steps == [*joined("m4"), ("remove-member", "former"), *joined("m9")]


def test_a_host_with_the_name_of_a_member_that_stays_is_refused() -> None:
    hosts = [host(1, name="one"), host(2, EMPTY, name="m1")]
    (said,) = map(str, differences(hosts, [entry(1)], CLUSTER).refusals)
    assert said.startswith("m1: member 1 already has m1; ")


def test_an_address_of_a_member_that_stays_is_not_taken() -> None:
    hosts = [host(1), host(2), host(3, peer_url=url(4))]
    (said,) = map(str, differences(hosts, [entry(1), entry(2), entry(3), entry(4)], CLUSTER).refusals)
    assert "member 4 already has https://192.0.2.4:2380" in said


@pytest.mark.parametrize("others", [[], [host(5, EMPTY)], [host(2, EMPTY)], [host(2, peer_url=url(22))]])
@pytest.mark.parametrize(
    "added",
    [entry(9), entry(9, healthy=None), entry(9, healthy=False), entry(9, healthy=False, client_urls=(), name="")],
    ids=["healthy", "silent", "down", "not started"],
)
def test_a_member_that_others_have_added_is_never_removed(added: LiveMember, others: list[Host]) -> None:
    """Neither in a replacement, nor in a repair or beside a member that moves."""
    down = any(one.name == "m2" for one in others)
    hosts = [host(1), *([] if down else [host(2)]), host(3), *others]
    found = differences(hosts, [entry(1), entry(2, healthy=not down), entry(3), added], CLUSTER)
    assert added.id not in {change.id for change in found.changes}
    assert any("run `nornir-etcd adopt`, which adds it" in line for line in (*found.notes, *map(str, found.refusals)))


@pytest.mark.parametrize(
    "added", [entry(9, healthy=False), entry(9, healthy=False, client_urls=(), name="")], ids=["down", "not started"]
)
def test_nobody_is_added_beside_a_member_of_others_that_is_down_or_joins(added: LiveMember) -> None:
    (said,) = map(str, differences([host(1), host(2), host(4, EMPTY)], [entry(1), entry(2), added], CLUSTER).refusals)
    assert "not in the inventory" in said


def test_members_that_exchange_their_addresses_cannot_be_ordered() -> None:
    found = differences([host(1, peer_url=url(2)), host(2, peer_url=url(1))], [entry(1), entry(2)], CLUSTER)
    assert [change.kind for change in in_safe_order(found.changes)[1]] == ["update", "update"]


UNSTARTED = entry(4, is_learner=True, name="", client_urls=(), healthy=False)
UNPUBLISHED = entry(4, is_learner=True, name="", client_urls=(), healthy=None, runs=True)
RUNNING = entry(4, is_learner=True, healthy=None, runs=True)
DOWN = entry(4, is_learner=True, healthy=False)


@pytest.mark.parametrize(
    ("learner", "its_host", "first"),
    [
        (UNSTARTED, host(4, EMPTY), "start-learner"),
        (UNSTARTED, host(4, GUARD), "start-learner"),
        (UNSTARTED, host(4), "start-learner"),
        (DOWN, host(4), "start-learner"),
        (UNPUBLISHED, host(4), "start-learner"),
        (RUNNING, host(4, advertised=url(4)), "promote-member"),
        (RUNNING, host(4), "promote-member"),
        (RUNNING, host(4, advertised=url(44)), "start-learner"),
        (RUNNING, host(4, stopped=True), "start-learner"),
    ],
    ids=[
        "added",
        "prepared",
        "with data",
        "down",
        "not published",
        "runs",
        "unreadable manifest",
        "at another address",
        "stopping",
    ],
)
def test_a_learner_of_ours_is_resumed_before_anybody_else_is_added(
    learner: LiveMember, its_host: Host, first: str
) -> None:
    hosts = [host(n) for n in (1, 2, 3)] + [its_host, host(5, EMPTY)]
    steps = named(hosts, [entry(1), entry(2), entry(3), learner])
    assert steps[0] == (first, "m4")
    assert steps[len(steps) - 4 :] == [("promote-member", "m4"), *joined("m5")]


def test_a_learner_that_lost_its_data_is_removed_and_added_again() -> None:
    hosts = [host(n) for n in (1, 2, 3)] + [host(4, EMPTY)]
    assert told(hosts, [entry(1), entry(2), entry(3), DOWN]) == [
        ("repair", "set-data-aside", "m4", 3, 3),
        ("repair", "remove-member", "m4", 3, 3),
        *join("m4", "repair", 3),
    ]


def test_a_learner_at_another_address_is_added_again_since_etcd_would_list_it_as_a_voter() -> None:
    hosts = [host(n) for n in (1, 2, 3)] + [host(4, peer_url=url(44))]
    steps = named(hosts, [entry(1), entry(2), entry(3), RUNNING])
    assert steps == [("set-data-aside", "m4"), ("remove-member", "m4"), *joined("m4")]


def test_a_host_that_leaves_is_cleared_when_its_member_is_gone() -> None:
    hosts = [host(1), host(2)]
    entries = [entry(1), entry(2), entry(3)]
    assert told(hosts, entries, [host(3, holds=True)]) == [
        ("remove", "remove-member", "m3", 2, 2),
        ("remove", "clear-member", "m3", 2, 2),
    ]
    assert sequence(hosts, entries, [host(3, holds=True)])[1][0].stops
    assert not sequence(hosts, entries, [host(3, holds=True)])[1][1].needs_acknowledgement


@pytest.mark.parametrize("holds", [data(3), GUARD, EMPTY], ids=["data", "guard", "certificates alone"])
def test_a_host_that_has_left_is_cleared_of_what_is_still_on_it(holds: DataDirectory) -> None:
    assert named([host(1), host(2)], [entry(1), entry(2)], [host(3, holds, holds=True)]) == [("clear-member", "m3")]


def test_a_host_that_has_left_and_is_clear_needs_nothing() -> None:
    assert named([host(1), host(2)], [entry(1), entry(2)], [host(3, EMPTY)]) == []


def test_a_host_that_leaves_and_cannot_be_read_is_removed_and_not_cleared() -> None:
    found, steps = sequence([host(1), host(2)], [entry(1), entry(2), entry(3)], [host(3, UNREAD)])
    assert [step.action for step in steps] == ["remove-member"]
    assert found.notes == [Mentions("m3", "not cleared", "no route to host")]


@pytest.mark.parametrize(
    ("holds", "said"),
    [
        (DataDirectory("other", content=("lost+found", "photos")), ": lost+found, photos"),
        (DataDirectory("member", 3, 0xBAD), ": member 3 of cluster bad"),
    ],
)
def test_data_of_another_kind_on_a_host_that_leaves_are_not_moved(holds: DataDirectory, said: str) -> None:
    (refusal,) = differences([host(1)], [entry(1)], CLUSTER, [host(3, holds, holds=True)]).refusals
    assert refusal == Refused("data.foreign", "m3", "not this cluster's")
    assert said in str(refusal)


def test_a_learner_on_a_host_that_leaves_is_removed_before_anybody_is_added() -> None:
    hosts = [host(1), host(2), host(3), host(5, EMPTY)]
    steps = named(hosts, [entry(1), entry(2), entry(3), RUNNING], [host(4, holds=True)])
    assert steps == [("remove-member", "m4"), ("clear-member", "m4"), *joined("m5")]


def test_a_foreign_learner_is_left_alone_and_blocks_additions_only() -> None:
    foreign = entry(9, is_learner=True)
    found = differences([host(1), host(2)], [entry(1), entry(2), entry(3), foreign], CLUSTER, gone(3))
    assert [change.name for change in found.changes] == ["m3"]
    assert found.notes[-1] == Mentions("m9", "https://192.0.2.9:2380", "left")
    assert not found.refusals
    found = differences([host(1), host(2, EMPTY)], [entry(1), foreign], CLUSTER)
    assert found.refusals[0] == Refused("member.unlisted", "", "one learner")


@pytest.mark.parametrize(
    ("holds", "code", "detail"),
    [
        (UNREAD, "data.unreadable", "no route to host"),
        (DataDirectory("member", 1, 0xBAD), "data.foreign", "member 1 of cluster bad"),
        (DataDirectory("other", content=("lost+found",)), "data.foreign", "lost+found"),
    ],
)
def test_nobody_is_added_if_the_data_directory_is_not_known_to_be_free(
    holds: DataDirectory | Unknown, code: str, detail: str
) -> None:
    (refusal,) = differences([host(1), host(4, holds)], [entry(1)], CLUSTER).refusals
    assert refusal == Refused(code, "m4", detail)


def test_a_former_member_joins_again_after_its_data_was_set_aside() -> None:
    back = host(4, DataDirectory("member", 7, CLUSTER))
    assert named([host(1), back], [entry(1)]) == [("set-data-aside", "m4"), *joined("m4")]


def test_data_on_two_hosts_are_refused() -> None:
    found = differences([host(1), host(2, data(1))], [entry(1), entry(2)], CLUSTER)
    assert found.refusals[0] == Refused("data.copy", "m2", "member 1", "m1")


def test_a_copy_of_a_members_data_on_a_host_at_another_address_is_not_started() -> None:
    """It would vote twice, and without what was acknowledged since."""
    copy = host(3, peer_url=url(33), idle=True)
    (refusal,) = differences([host(1), host(2), copy], [entry(1), entry(2), entry(3, runs=True)], CLUSTER).refusals
    assert refusal == Refused("data.copy", "m3", "member 3", "https://192.0.2.3:2380", "move")
    for other, member in ((replace(copy, idle=False), entry(3, runs=True)), (copy, entry(3, healthy=False))):
        found = differences([host(1), host(2), other], [entry(1), entry(2), member], CLUSTER)
        assert [change.kind for change in found.changes] == ["update"]


@pytest.mark.parametrize(("healthy", "said"), [(True, "etcd_data_dir"), (None, "gives no answer: nothing is changed")])
def test_misplaced_data_do_not_cause_the_repair_of_a_member_that_may_serve(*, healthy: bool | None, said: str) -> None:
    found = differences([host(1), host(2, EMPTY)], [entry(1), entry(2, healthy=healthy)], CLUSTER)
    assert said in str(found.refusals[0])


def test_a_bootstrap_that_is_not_finished_is_deploys() -> None:
    found = differences([host(1), host(2, GUARD)], [entry(1), entry(2, healthy=False, client_urls=())], CLUSTER)
    assert "run `nornir-etcd deploy`" in found.notes[0]
    assert not found.changes


@pytest.mark.parametrize("holds", [UNREAD, data(3)])
def test_a_dead_member_that_the_inventory_has_counts_as_lost_and_stays(holds: DataDirectory | Unknown) -> None:
    found = differences([host(1), host(2), host(3, holds)], [entry(1), entry(2), entry(3, healthy=False)], CLUSTER)
    assert "counts as down for the quorum" in found.notes[0]
    assert not found.changes


def refused(hosts: Sequence[Host], entries: Sequence[LiveMember], leaving: Sequence[Host] = ()) -> Refusal:
    return next(step.refusal for step in sequence(hosts, entries, leaving)[1] if step.refusal)


def test_a_member_of_which_nothing_is_known_goes_before_one_that_is_healthy() -> None:
    entries = [entry(1), entry(2), entry(3), entry(4, healthy=None), entry(5)]
    assert [(name, left, of) for _, _, name, left, of in told([host(1), host(2), host(5)], entries, gone(3, 4))] == [
        ("m4", 4, 4),
        ("m3", 3, 3),
    ]


def test_the_last_member_is_not_removed() -> None:
    assert refused([], [entry(1)], gone(1)) == Refused("member.last", "m1")


def test_a_removal_that_would_break_quorum_is_refused() -> None:
    refusals = refused([host(1), host(2)], [entry(1), entry(2, healthy=False), entry(3)], gone(3))
    assert refusals == Refused("quorum.lost", "m3", "remove-member", Margin(1, 2))


def test_nothing_is_begun_if_no_quorum_is_known_to_be_healthy() -> None:
    entries = [entry(1), entry(2, healthy=None), entry(3, healthy=False)]
    assert refused([host(1), host(2)], entries, gone(3)) == Refused("quorum.none", "m3", "known", Margin(1, 3))


# Arbitrary clusters: what is there, and what is expected of it.


@dataclass
class Live:
    """A cluster on which the steps of a sequence are taken, each in the parts in which a run may be ended."""

    hosts: list[Host]
    entries: list[LiveMember]
    leaving: list[Host] = field(default_factory=list)
    serving: set[int] = field(default_factory=set)  # IDs of voters that are healthy in truth
    damaged: set[int] = field(default_factory=set)  # IDs whose data are corrupt
    fleeting: bool = False  # that they are is seen only while a kubelet starts them
    added: int = 100

    def sequence(self) -> tuple[compared.Differences, tuple[Stage, ...]]:
        """Return what differs, as it is seen now, and the steps."""
        return sequence([self._seen(one) for one in self.hosts], self.entries, self.leaving)

    def planned(self) -> tuple[Stage, ...] | None:
        """Return the steps; None where they are refused."""
        found, steps = self.sequence()
        return None if found.refusals or any(step.refusal for step in steps) else steps

    def _seen(self, one: Host) -> Host:
        number = one.data.node_id if isinstance(one.data, DataDirectory) else 0
        shows = number in self.damaged and not (self.fleeting and one.stopped)
        return replace(one, damage="alarm CORRUPT") if shows else one

    def take(self, stage: Stage, parts: int = 9) -> None:
        """Take so many parts of a step."""
        steps = {
            "add-learner": (self._add,),
            "start-learner": (self._prepare, self._write, self._join, self._publish),
            "promote-member": (self._promote,),
            "remove-member": (self._remove,),
            "set-data-aside": (self._stop, self._move_data),
            "clear-member": (self._stop, self._move_data, self._clear),
            "update-peer-url": (self._update,),
            "readdress-member": (self._write, self._serve),
        }[stage.action]
        for part in steps[:parts]:
            had = self.has_quorum
            part(stage.change)
            assert self.has_quorum or not had, f"{stage.action} {stage.change.name}: {part.__name__}"

    def go_on(self, steps: int, parts: int = 9) -> None:
        """Take so many steps as a run does: each is planned from what is seen right before."""
        for _ in range(steps):
            planned = self.planned()
            if planned is None:
                self.settle()
                planned = self.planned()
            assert planned is not None
            if not planned:
                break
            self.take(planned[0], parts)

    def _add(self, change: MembershipChange) -> None:
        assert not any(one.is_learner for one in self.entries), "one learner at a time"
        assert not any(change.peer_url in one.peer_urls for one in self.entries), "Peer URL exists"
        assert change.name not in {one.name for one in self.entries}
        self.added += 1
        self.entries.append(LiveMember(self.added, "", (change.peer_url,), (), is_learner=True, healthy=False))

    def _prepare(self, change: MembershipChange) -> None:
        held = self._host(change).data
        assert isinstance(held, DataDirectory)
        if held.state != "member":
            self._on_host(change, data=GUARD, holds=True)

    def _write(self, change: MembershipChange) -> None:
        self._on_host(change, advertised=change.peer_url, stopped=False, holds=True)

    def _join(self, change: MembershipChange) -> None:
        (entry,) = [one for one in self.entries if change.peer_url in one.peer_urls]
        self._on_host(change, data=data(entry.id))

    def _publish(self, change: MembershipChange) -> None:
        (entry,) = [one for one in self.entries if change.peer_url in one.peer_urls]
        self._put(entry, name=change.name, client_urls=PUBLISHED, runs=True, healthy=None)

    def _promote(self, change: MembershipChange) -> None:
        (learner,) = [one for one in self.entries if change.peer_url in one.peer_urls and one.is_learner]
        assert learner.runs, "etcd promotes none that is not in sync"
        assert not self._host(change).stopped, "it would be stopped when it has a vote"
        self._put(learner, is_learner=False, healthy=True)
        self.serving.add(learner.id)

    def _remove(self, change: MembershipChange) -> None:
        self.entries.remove(self._entry(change))

    def _stop(self, change: MembershipChange) -> None:
        self._on_host(change, stopped=True, advertised="")
        self.serving.discard(change.id)
        if (entry := next((one for one in self.entries if one.id == change.id), None)) is not None:
            self._put(entry, healthy=False, runs=False)

    def _move_data(self, change: MembershipChange) -> None:
        voters = [one.id for one in self.entries if not one.is_learner]
        assert len(self.serving - {change.id}) >= quorum(len(voters)), "the others have all that was acknowledged"
        if isinstance(self._host(change).data, DataDirectory):
            self._on_host(change, data=EMPTY)

    def _clear(self, change: MembershipChange) -> None:
        assert change.id not in {one.id for one in self.entries}, "it is a member yet"
        self._on_host(change, holds=False)

    def _update(self, change: MembershipChange) -> None:
        entry = self._entry(change)
        assert not entry.is_learner, "etcd would list it as a voter"
        taken = {one for other in self.entries if other != entry for one in other.peer_urls}
        assert change.peer_url not in taken, "Peer URL exists"
        self._put(entry, peer_urls=(change.peer_url,), healthy=False)
        self.serving.discard(change.id)

    def _serve(self, change: MembershipChange) -> None:
        self._put(self._entry(change), healthy=True)
        self.serving.add(change.id)

    def settle(self) -> None:
        """Let kubelets act on the manifests that are there: a member with its data serves where the list has it."""
        for host in self.hosts:
            entries = [one for one in self.entries if host.data == data(one.id) and host.peer_url in one.peer_urls]
            for entry in entries:
                if host.advertised == host.peer_url and not entry.is_learner and entry.healthy is False:
                    self._put(entry, healthy=True)
                    self.serving.add(entry.id)

    def _entry(self, change: MembershipChange) -> LiveMember:
        return next(one for one in self.entries if one.id == change.id)

    def _host(self, change: MembershipChange) -> Host:
        return next(one for one in (*self.hosts, *self.leaving) if one.name == change.name)

    def _on_host(self, change: MembershipChange, **changed: object) -> None:
        for hosts in (self.hosts, self.leaving):
            for at, one in enumerate(hosts):
                if one.name == change.name:
                    hosts[at] = replace(one, **changed)  # type: ignore[arg-type]  # by name

    def _put(self, before: LiveMember, **changed: object) -> None:
        self.entries[self.entries.index(before)] = replace(before, **changed)  # type: ignore[arg-type]  # by name

    @property
    def has_quorum(self) -> bool:
        voters = [one.id for one in self.entries if not one.is_learner]
        return len(self.serving.intersection(voters)) >= quorum(len(voters))

    def assert_as_wanted(self) -> None:
        expected = {one.peer_url for one in self.hosts}
        assert {each for one in self.entries for each in one.peer_urls} == expected
        assert not any(one.is_learner for one in self.entries)
        assert not any(one.holds for one in self.leaving if isinstance(one.data, DataDirectory))
        assert not self.damaged & {one.id for one in self.entries}


@st.composite
def clusters(draw: st.DrawFn) -> Live:
    """Return a cluster with a quorum, and what an operator may want of it."""
    count = draw(st.integers(1, 7))
    healths = draw(st.lists(st.sampled_from([True, True, True, False, None]), min_size=count, max_size=count))
    assume(sum(one is True for one in healths) >= quorum(count))
    entries = [entry(number, healthy=healths[number - 1]) for number in range(1, count + 1)]
    fates = [draw(st.sampled_from(["stays", "stays", "goes", "leaves", "moves", "lost", "corrupt"])) for _ in entries]
    hosts = []
    left = list[LiveMember]()
    former = list[str]()
    leaving = list[Host]()
    damaged = set[int]()
    for one, fate in zip(entries, fates, strict=True):
        at_home = host(one.id, advertised=url(one.id), holds=True)
        if fate == "goes":
            former.append(one.name)
            leaving.append(replace(at_home, name=f"former-{one.name}", data=UNREAD))
        elif fate == "leaves":
            read: list[DataDirectory | Unknown] = [data(one.id), data(one.id), UNREAD]
            leaving.append(replace(at_home, data=draw(st.sampled_from(read))))
        elif fate == "moves":
            hosts.append(replace(at_home, peer_url=url(one.id + 50)))
        elif fate == "lost" and one.healthy is False:
            hosts.append(replace(at_home, data=EMPTY, stopped=draw(st.booleans())))
        else:
            hosts.append(at_home)
            damaged |= {one.id} if fate == "corrupt" else set()
        left.append(one)
    if draw(st.booleans()):
        leaving.append(host(40, draw(st.sampled_from([data(40), EMPTY, GUARD])), holds=draw(st.booleans())))
    if draw(st.booleans()) and len(hosts) < 7:
        learner = draw(st.sampled_from(["added", "prepared", "silent", "running", "stopping", "lost", "moved"]))
        started = learner not in {"added", "prepared", "silent"}
        holds = {"added": EMPTY, "prepared": GUARD, "lost": EMPTY}.get(learner, data(20))
        stopped = learner in {"added", "stopping", "lost"}
        hosts.append(host(20, holds, stopped=stopped, advertised="" if stopped else url(20), holds=True))
        seat_url = url(21) if learner == "moved" else url(20)
        runs = learner in {"running", "stopping"}
        left.append(
            entry(
                20,
                is_learner=True,
                healthy=None if runs else False,
                runs=runs,
                name="m20" if started else "",
                peer_urls=(seat_url,),
                client_urls=PUBLISHED if started else (),
            )
        )
    for number in range(30, 30 + draw(st.integers(0, max(0, min(4, 7 - len(hosts)))))):
        new = host(number, EMPTY, stopped=True)
        if former and draw(st.booleans()):
            new = replace(new, name=former.pop())
        hosts.append(new)
    assume(hosts)
    serving = {one.id for one in entries if one.healthy or (one.healthy is None and draw(st.booleans()))}
    shuffled = draw(st.permutations(left))
    placed = draw(st.permutations(hosts))
    return Live(placed, shuffled, leaving, serving, damaged, fleeting=draw(st.booleans()))


@pytest.mark.costly
@given(clusters())
@examples(300)
def test_a_sequence_keeps_its_quorum_and_ends_at_the_inventory(live: Live) -> None:
    steps = live.planned()
    assume(steps is not None)
    for step in steps or ():
        assert live.has_quorum
        assert margin(live.entries) == step.before
        live.take(step)
        assert live.has_quorum
        assert margin(live.entries) == step.after
    live.assert_as_wanted()
    assert live.planned() == ()


@pytest.mark.costly
@given(clusters(), st.data())
@examples(300)
def test_a_run_that_was_ended_anywhere_is_taken_up(live: Live, drawn: st.DataObject) -> None:
    assume(live.planned())
    # A learner is known by its data alone where its host has another address by now: with those aside it is nobody's.
    assume(not any(one.is_learner and url(21) in one.peer_urls for one in live.entries))
    for _ in range(4):
        live.go_on(steps=drawn.draw(st.integers(0, 8)))
        live.go_on(steps=1, parts=drawn.draw(st.integers(0, 3)))
        if drawn.draw(st.booleans()):
            live.settle()
    live.settle()  # what was begun is waited for first: see plan_members
    live.go_on(steps=50)
    live.assert_as_wanted()


def test_a_learner_at_another_address_whose_data_are_aside_is_reported_and_left() -> None:
    live = Live([host(1), host(4, peer_url=url(44))], [entry(1), RUNNING], serving={1})
    steps = live.planned()
    assert steps
    live.take(steps[0])
    assert live.sequence()[0].refusals[0] == Refused("member.unlisted", "", "m4", "https://192.0.2.4:2380", "learner")


def orders(changes: Sequence[MembershipChange]) -> list[tuple[MembershipChange, ...]]:
    """Return every order in which no name and no peer URL is taken before it is free."""
    return [
        order
        for order in permutations(changes)
        if not any(one.takes & later.frees for at, one in enumerate(order) for later in order[at + 1 :])
    ]


@pytest.mark.costly
@given(clusters())
@examples(300)
def test_no_other_order_has_a_wider_margin_at_its_narrowest(live: Live) -> None:
    found, steps = live.sequence()
    assume(1 < len(found.changes) <= 6)
    start = margin(live.entries)
    doubtful = any(change.healthy is None for change in found.changes)

    def least(sequence: Sequence[Stage]) -> int:
        spares = [step.min_margin.spare for step in sequence]
        # Who is not known to be healthy is worked on late, though it costs nothing that is known.
        return min([*spares, start.spare] if doubtful else spares)

    assert least(steps) == max(least(stages(other, start)) for other in orders(found.changes))
