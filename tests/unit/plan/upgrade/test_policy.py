"""May a cluster change to another release: the table of all pairs, the facts that a change hangs on, and properties."""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import pairwise, product
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd import versions
from nornir_etcd.etcd.flags import server_flags
from nornir_etcd.etcd.versions import Version, parse_version
from nornir_etcd.plan.upgrade.facts import UpgradeFacts, path_text, upgrade_path
from nornir_etcd.plan.upgrade.policy import evaluate_change, rollback_refusal
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from collections.abc import Mapping

    from nornir_etcd.plan.upgrade.policy import Verdict

NAMES = ("node-1", "node-2", "node-3")
PATCHES = {
    4: (0, 20, 21, 22, 23, 35),
    5: (0, 1, 2, 3, 4, 5, 6, 16, 23, 24, 25, 26, 30, 31, 32, 33),
    6: (0, 3, 4, 10, 11, 14, 17),
    7: (0, 3, 4, 5),
}
RELEASES = [Version(3, minor, patch) for minor, patches in PATCHES.items() for patch in patches]
LINE = re.compile(r"[^\n]+ [^\n]+; [^\n]+")  # a problem and its remedy
DARK = Unknown("it was dark")


def calm(expected: Version, **facts: Any) -> UpgradeFacts:
    """Return facts of which all are known and none speaks against a change; given ones in their place."""
    return replace(
        UpgradeFacts(
            expected_flags={name: server_flags(expected, "TLS1.2") for name in NAMES},
            auth=False,
            downgrade=None,
            present_flags={name: {} for name in NAMES},
            v2_clean=dict.fromkeys(NAMES, True),
        ),
        **facts,
    )


def judge(running: str, expected: str, known: str = "", **facts: Any) -> Verdict:
    """Return the verdict over members that run `running`: one version for all, or one each."""
    each = [parse_version(text) for text in running.split()]
    members = dict(zip(NAMES, each * len(NAMES) if len(each) == 1 else each, strict=False))
    return evaluate_change(
        members,
        parse_version(expected),
        calm(parse_version(expected), **facts),
        [parse_version(text) for text in known.split()],
    )


def rules(old: Version, new: Version) -> tuple[str, bool]:
    """State the rules anew, in plain words: the kind of a change of a whole cluster, and whether it may be made."""
    bad = (new.series == (3, 5) and new.patch <= 2) or (new.series in ((3, 6), (3, 7)) and new.patch <= 3)
    if old == new:
        return "none", True
    if old.minor == new.minor:
        return ("patch" if new > old else "downgrade-patch"), not bad
    lower = min(old, new)
    upper = max(old, new)
    neighbours = upper.minor == lower.minor + 1
    # What the lower minor must run while the next one is beside it.
    needed = {4: 0, 5: 32, 6: 11}[lower.minor]
    side_by_side = neighbours and lower.patch >= needed and not bad
    if new > old:
        return "minor", side_by_side
    offered = old.minor in (6, 7)
    return "downgrade-minor", side_by_side and offered


@pytest.mark.parametrize("old", RELEASES, ids=str)
def test_every_pair_of_releases_is_judged_by_the_rules(old: Version) -> None:
    for new in RELEASES:
        verdict = judge(str(old), str(new))
        assert (verdict.kind, not verdict.refusals) == rules(old, new), f"{old} to {new}: {as_lines(verdict.refusals)}"


def test_the_table_sees_every_kind_allowed_and_refused() -> None:
    seen = {rules(old, new) for old, new in product(RELEASES, repeat=2)}
    kinds = ("patch", "minor", "downgrade-patch", "downgrade-minor")
    assert seen == {("none", True), *product(kinds, (True, False))}


@pytest.mark.costly
def test_all_faults_and_warnings_are_one_line_with_a_remedy() -> None:
    dark = UpgradeFacts(
        expected_flags={
            NAMES[0]: {"enable-v2": "", "experimental-enable-lease-checkpoint": "true", "log-format": "console"},
            NAMES[1]: {"debug": "", "no-such-flag": "", "experimental-corrupt-check-time": "1h", "logger": "capnslog"},
        },
        auth=Unknown("two\nlines"),
        downgrade=Unknown("two\nlines"),
        cluster_version=Unknown("two\nlines"),
    )
    for old, new in product(RELEASES, repeat=2):
        verdict = evaluate_change(dict.fromkeys(NAMES, old), new, dark)
        for text in (*as_lines(verdict.refusals), *verdict.warnings):
            assert LINE.fullmatch(text), text
        for refusal in verdict.refusals:
            assert refusal.problem, refusal
            assert refusal.remedy, refusal


# What is left of a step that has begun.


@pytest.mark.parametrize(
    ("running", "expected", "kind", "origin"),
    [
        ("3.5.37 3.4.23 3.4.23", "3.5.37", "minor", "3.4.23"),
        ("3.5.37 3.4.23 3.4.22", "3.5.37", "minor", "3.4.22"),
        ("3.5.37 3.5.16 3.5.16", "3.5.37", "patch", "3.5.16"),
        ("3.5.16 3.5.37 3.5.37", "3.5.16", "downgrade-patch", "3.5.37"),
        ("3.5.16 3.5.37 3.5.25", "3.5.25", "downgrade-patch", "3.5.37"),
        ("3.6.18 3.6.18 3.5.37", "3.6.18", "minor", "3.5.37"),
        ("3.6.18 3.5.37 3.5.32", "3.6.18", "minor", "3.5.32"),
        ("3.5.37 3.4.23 3.4.23", "3.4.23", "rollback", "3.5.37"),
        ("3.6.18 3.5.37 3.5.37", "3.5.37", "rollback", "3.6.18"),
    ],
)
def test_a_step_that_has_begun_is_resumed_or_rolled_back(running: str, expected: str, kind: str, origin: str) -> None:
    verdict = judge(running, expected)
    assert (verdict.kind, verdict.stages[0], verdict.started) == (kind, parse_version(origin), True)
    assert not verdict.refusals
    assert verdict.path.startswith(f"{origin} -> ")
    assert verdict.path.endswith(f"-> {expected}")


def test_members_that_nobody_has_moved_have_not_begun() -> None:
    assert not judge("3.5.37", "3.6.18").started
    assert not judge("3.6.18", "3.6.18").started


def test_members_too_far_apart_for_one_cluster_are_refused() -> None:
    verdict = judge("3.4.23 3.5.37 3.6.18", "3.6.18")
    assert (verdict.kind, verdict.stages) == ("unclear", ())
    assert verdict.refusals[0] == Refused(
        "upgrade.apart", "", "3.4.23 on node-1", "3.5.37 on node-2", "3.6.18 on node-3"
    )


def test_a_mix_may_not_continue_to_the_minor_after_next() -> None:
    verdict = judge("3.6.18 3.5.37 3.5.37", "3.7.5")
    assert "is more than one minor version" in as_lines(verdict.refusals)[0]
    assert verdict.path == "3.5.37 -> 3.6.18 -> 3.7.5"


def test_the_member_below_the_floor_is_named_and_the_others_are_not() -> None:
    refused = judge("3.5.37 3.5.31 3.5.31", "3.6.18").refusals
    assert len(refused) == 1
    assert refused[0] == Refused("upgrade.patch_first", "node-2, node-3", "3.5.31", "3.6", "3.5.32", "to 3.5.37")


def test_a_floor_lists_every_reason_that_counts() -> None:
    (refused,) = as_lines(judge("3.5.25", "3.6.18").refusals)
    assert "etcd#20967" in refused
    assert "etcd#19557" not in refused


def test_a_mix_below_the_floor_may_be_taken_back() -> None:
    assert not judge("3.6.18 3.5.16 3.5.16", "3.5.16").refusals


@pytest.mark.parametrize(
    ("expected", "use"),
    [("3.5.0", "3.5.37"), ("3.6.0", "3.6.18"), ("3.6.3", "3.6.18"), ("3.7.0", "3.7.5"), ("3.7.3", "3.7.5")],
)
def test_a_release_that_loses_data_or_may_not_start_is_refused_with_the_one_to_use(expected: str, use: str) -> None:
    version = parse_version(expected)
    (refused,) = as_lines(judge(str(version._replace(patch=20)), expected).refusals)
    assert refused.endswith(f"; choose {use} or later")
    assert not judge(expected, expected).refusals


def test_taking_back_leads_to_no_release_that_loses_data_unless_members_run_it() -> None:
    assert judge("3.6.18 3.5.37 3.5.37", "3.5.1").refusals
    verdict = judge("3.6.18 3.5.1 3.5.1", "3.5.1")
    assert not verdict.refusals
    assert any("etcd#13766" in text for text in verdict.warnings)


# What is not known.


def test_a_member_whose_version_is_not_known_stops_everything() -> None:
    old = parse_version("3.5.37")
    new = parse_version("3.6.18")
    for expected in (old, new):
        verdict = evaluate_change({"node-1": old, "node-2": old, "node-3": DARK}, expected, calm(expected))
        assert [text for text in as_lines(verdict.refusals) if text.startswith("node-3: its version is not known: ")]


@pytest.mark.parametrize("running", [{}, dict.fromkeys(NAMES, DARK)])
def test_a_cluster_of_which_nothing_is_known_is_refused(running: Mapping[str, Unknown]) -> None:
    verdict = evaluate_change(running, parse_version("3.5.37"), calm(parse_version("3.5.37")))
    assert verdict.kind == "unclear"
    assert len(verdict.refusals) == max(1, len(running))


@pytest.mark.parametrize("version", ["3.3.27", "3.8.0", "4.0.0"])
def test_a_release_whose_rules_are_not_known_is_refused(version: str) -> None:
    for running, expected in product((version, "3.4.23", "3.7.5"), repeat=2):
        if version in (running, expected):
            assert any(
                f"etcd {version} is not supported" in text for text in as_lines(judge(running, expected).refusals)
            ), (
                running,
                expected,
            )


@pytest.mark.parametrize(("auth", "refused"), [(False, False), (True, True), (DARK, True)])
def test_no_step_between_3_4_and_3_5_with_authentication(auth: bool | Unknown, refused: bool) -> None:
    for running in ("3.4.23", "3.5.37 3.4.23 3.4.23"):
        found = [
            text
            for text in as_lines(judge(running, "3.5.37", auth=auth).refusals)
            if text.startswith("authentication must be off")
        ]
        assert bool(found) == refused
    assert not judge("3.5.37", "3.6.18", auth=auth).refusals
    assert not judge("3.4.22", "3.4.23", auth=auth).refusals


def test_a_step_to_3_5_is_taken_back_though_authentication_cannot_be_read() -> None:
    verdict = judge("3.5.37 3.4.23 3.4.23", "3.4.23", auth=DARK)
    assert not verdict.refusals
    assert Mentions("not known", "authentication") in verdict.warnings
    assert judge("3.5.37 3.4.23 3.4.23", "3.4.23", auth=True).refusals


@pytest.mark.parametrize(
    ("clean", "flags", "refused", "warned"),
    [
        (True, {"enable-v2": "true"}, False, False),
        (True, DARK, False, False),
        (False, {}, True, False),
        (DARK, {}, False, True),
        (DARK, {"enable-v2": "false"}, False, True),
        (DARK, {"enable-v2": "true"}, True, False),
        (DARK, {"enable-v2": ""}, True, False),
        (DARK, {"experimental-enable-v2v3": "/v2"}, True, False),
        (DARK, DARK, True, False),
    ],
)
def test_no_step_to_3_6_on_data_of_the_v2_api(clean: Any, flags: Any, *, refused: bool, warned: bool) -> None:
    verdict = judge(
        "3.6.18 3.5.37 3.5.37", "3.6.18", v2_clean={"node-2": clean, "node-3": True}, present_flags={"node-2": flags}
    )
    assert [text.split(":")[0] for text in as_lines(verdict.refusals)] == ["node-2"] * refused
    assert [text.split(":")[0] for text in verdict.warnings if "v2 store" in text] == ["node-2"] * warned


def test_v2_data_matter_for_an_upgrade_to_3_6_alone() -> None:
    for running, expected in (("3.4.23", "3.5.37"), ("3.5.16", "3.5.37"), ("3.6.18", "3.7.5"), ("3.6.18", "3.5.37")):
        assert not judge(running, expected, v2_clean={}, present_flags={}).refusals, (running, expected)


@pytest.mark.parametrize(
    ("running", "expected", "told", "kind", "refused"),
    [
        ("3.6.18", "3.7.5", "3.5.0", "minor", True),
        ("3.6.18", "3.7.5", None, "minor", False),
        ("3.6.18 3.6.18 3.5.37", "3.6.18", "3.5.0", "minor", True),
        ("3.6.18 3.5.37 3.5.37", "3.5.37", "3.5.0", "downgrade-minor", False),
        ("3.6.18", "3.5.37", "3.5.0", "downgrade-minor", False),
        ("3.7.5", "3.6.18", "3.6.0", "downgrade-minor", False),
        ("3.7.5 3.6.18 3.6.18", "3.6.18", "3.5.0", "downgrade-minor", True),
        ("3.6.11", "3.6.18", "3.5.0", "patch", False),
    ],
)
def test_a_downgrade_that_is_enabled_is_finished_or_cancelled_first(
    running: str, expected: str, told: str | None, kind: str, *, refused: bool
) -> None:
    verdict = judge(running, expected, downgrade=parse_version(told) if told else None)
    assert verdict.kind == kind
    assert bool(verdict.refusals) == refused, verdict.refusals
    assert all(
        text.startswith(f"a downgrade to {told[:3] if told else ''} is enabled") for text in as_lines(verdict.refusals)
    )


def test_whether_a_downgrade_is_enabled_must_be_known_for_an_upgrade_and_is_warned_of_elsewhere() -> None:
    assert judge("3.6.18", "3.7.5", downgrade=DARK).refusals
    assert judge("3.6.18 3.5.37 3.5.37", "3.6.18", downgrade=DARK).refusals
    for running, expected in (("3.6.11", "3.6.18"), ("3.6.18", "3.5.37"), ("3.6.18 3.5.37 3.5.37", "3.5.37")):
        verdict = judge(running, expected, downgrade=DARK)
        assert not verdict.refusals
        assert Mentions("not known", "downgrade") in verdict.warnings
    assert not judge("3.5.16", "3.5.37", downgrade=DARK).warnings
    assert not judge("3.5.37", "3.6.18", downgrade=DARK).refusals  # 3.5 tells nothing of it


def test_a_step_is_not_taken_back_on_storage_or_protocol_that_was_turned() -> None:
    mix = "3.6.18 3.5.37 3.5.37"
    assert judge(mix, "3.5.37", storage={"node-1": parse_version("3.6.0")}).refusals
    assert judge(mix, "3.5.37", cluster_version=parse_version("3.6.0")).refusals
    turned_back = judge(
        mix, "3.5.37", storage={"node-1": parse_version("3.5.0")}, cluster_version=parse_version("3.5.0")
    )
    assert (as_lines(turned_back.refusals), turned_back.warnings) == ((), ())
    assert any("storage version" in text for text in judge(mix, "3.5.37").warnings)


def test_the_next_step_waits_for_the_last_one() -> None:
    assert judge("3.5.37", "3.6.18", cluster_version=parse_version("3.4.0")).refusals
    assert not judge("3.6.18 3.5.37 3.5.37", "3.6.18", cluster_version=parse_version("3.5.0")).refusals
    assert not judge("3.5.37", "3.6.18", cluster_version=parse_version("3.5.0")).warnings
    assert any("cluster version" in text for text in judge("3.5.37", "3.6.18", cluster_version=DARK).warnings)


# What is advised.


def test_an_older_patch_than_the_newest_known_is_a_warning() -> None:
    settled: dict[str, Any] = {"cluster_version": parse_version("3.5.0")}
    leaving, expected = (judge("3.5.32", "3.6.11", **settled).warnings[index] for index in (1, 0))
    assert leaving == Mentions("node-1, node-2, node-3", "3.5.32", "minor upgrade", "to 3.5.37")
    assert expected == Mentions("3.6.11", "denial of service")
    assert all("does not check online" in text for text in (leaving, expected))
    assert judge("3.5.37", "3.6.18", **settled).warnings == ()


def test_a_newer_release_that_can_be_had_is_named() -> None:
    (warned,) = judge("3.5.37", "3.5.38", known="3.4.99 3.5.37 3.5.38 3.5.39 3.6.99").warnings
    assert "choose 3.5.39 or later" in warned


@pytest.mark.parametrize("expected", ["3.4.21", "3.5.5"])
def test_a_release_that_etcd_advises_against_is_a_warning(expected: str) -> None:
    verdict = judge("3.4.20", expected)
    assert not verdict.refusals
    assert any("advises against" in text for text in verdict.warnings)


def test_an_upgrade_away_from_a_release_that_loses_data_advises_comparing_the_members() -> None:
    verdict = judge("3.5.2", "3.5.37")
    assert not verdict.refusals
    assert any("compare the members' data" in text for text in verdict.warnings)


# Flags.


def test_flags_that_the_target_release_does_not_know_are_refused_once_for_all_members() -> None:
    flags = {"experimental-corrupt-check-time": "1h"}
    assert not judge("3.5.37", "3.6.18", expected_flags=dict.fromkeys(NAMES, flags)).refusals
    (refused,) = judge("3.6.18", "3.7.5", expected_flags=dict.fromkeys(NAMES, flags)).refusals
    assert refused == Refused(
        "flag.rejected",
        "node-1, node-2, node-3",
        "--experimental-corrupt-check-time",
        "3.7.5",
        "removed in 3.7.0",
        "write corrupt-check-time",
    )


def test_flags_of_which_nothing_is_known_are_a_warning() -> None:
    verdict = judge(
        "3.5.16", "3.5.37", expected_flags={"node-1": {"max-txn-opps": "1"}, "node-2": {"pre-vote": "true"}}
    )
    assert not verdict.refusals
    (warned,) = verdict.warnings
    assert warned == Mentions("node-1", "not know", "--max-txn-opps", without=["node-2"])


def test_the_gate_shows_the_stages_of_what_it_refuses() -> None:
    verdict = judge("3.4.23", "3.6.18", known="3.5.34")
    assert verdict.path == "3.4.23 -> 3.5.34 -> 3.6.18"
    assert any(verdict.path in text for text in as_lines(verdict.refusals))


# Going back.


@pytest.mark.parametrize(
    ("from_", "to", "still_on_old", "may"),
    [
        ("3.5.37", "3.4.23", True, True),
        ("3.5.37", "3.4.23", False, False),
        ("3.6.18", "3.5.37", True, True),
        ("3.6.18", "3.5.37", False, False),
        ("3.6.18", "3.4.23", True, False),
        ("3.5.37", "3.5.16", False, True),
        ("3.5.16", "3.5.37", False, True),
    ],
)
def test_old_binaries_start_again_only_beside_a_member_of_the_old_minor(
    from_: str, to: str, *, still_on_old: bool, may: bool
) -> None:
    refused = rollback_refusal(parse_version(from_), parse_version(to), still_on_old=still_on_old)
    assert (refused is None) == may
    assert refused is None or LINE.fullmatch(str(refused))
    assert refused is None or refused.problem == Mentions("back", f"{from_} to {to}")


def test_the_rollback_that_etcd_offers_is_named_if_there_is_one() -> None:
    assert "etcd's own downgrade" in str(
        rollback_refusal(parse_version("3.6.18"), parse_version("3.5.37"), still_on_old=False)
    )
    assert "downgrade" not in str(
        rollback_refusal(parse_version("3.5.37"), parse_version("3.4.23"), still_on_old=False)
    )


# What holds for any release.

any_release = st.builds(Version, st.just(3), st.integers(4, 7), st.integers(0, 60))
mixes = st.lists(any_release, min_size=1, max_size=3)
LEAST = {5: 32, 6: 11}


@given(mixes, any_release)
def test_a_change_that_is_let_through_is_over_one_border_and_above_its_floor(
    running: list[Version], to: Version
) -> None:
    verdict = evaluate_change(dict(zip(NAMES, running, strict=False)), to, calm(to))
    if verdict.refusals:
        return
    minors = {one.minor for one in (*running, to)}
    assert max(minors) - min(minors) <= 1
    if verdict.kind == "minor":
        assert all(one.patch >= LEAST.get(one.minor, 0) for one in running if one.minor < to.minor)
    if verdict.kind == "downgrade-minor":
        assert to.minor >= 5
        assert to.patch >= LEAST[to.minor]
    if verdict.kind not in ("none", "rollback"):
        bad = versions.find_bad_release(to)
        assert bad is None or not bad.is_refused


@given(mixes, any_release, st.integers(0, 60))
def test_a_newer_patch_before_the_step_never_blocks_the_upgrade(running: list[Version], to: Version, more: int) -> None:
    newer = [one._replace(patch=one.patch + more) if one.minor < to.minor else one for one in running]
    before = evaluate_change(dict(zip(NAMES, running, strict=False)), to, calm(to))
    after = evaluate_change(dict(zip(NAMES, newer, strict=False)), to, calm(to))
    if before.kind == "minor" and not before.refusals:
        assert not after.refusals


@given(mixes, any_release)
def test_knowing_less_never_lets_more_through(running: list[Version], to: Version) -> None:
    members = dict(zip(NAMES, running, strict=False))
    known = evaluate_change(members, to, calm(to))
    dark = evaluate_change(members, to, UpgradeFacts(expected_flags=calm(to).expected_flags))
    assert set(as_lines(known.refusals)) <= set(as_lines(dark.refusals))
    assert set(known.warnings) <= set(dark.warnings)
    blind = evaluate_change({**members, NAMES[0]: DARK}, to, calm(to))
    assert blind.refusals


@given(any_release, any_release, st.lists(any_release, max_size=8))
def test_each_stage_is_a_change_that_is_let_through(from_: Version, to: Version, known: list[Version]) -> None:
    path = upgrade_path(from_, to, known)
    # The last release is the operator's own choice: whether it may be run is not for the way to say.
    for old, new in pairwise(path[:-1] if from_ > to or versions.find_bad_release(to) else path):
        verdict = evaluate_change(dict.fromkeys(NAMES, old), new, calm(new), known)
        assert as_lines(verdict.refusals) == (), path_text(path)
    assert not path or (path[0], path[-1]) == (from_, to)
    assert list(path) in (sorted(path), sorted(path, reverse=True))


@given(any_release, any_release)
def test_a_finished_change_changes_nothing_more(old: Version, new: Version) -> None:
    verdict = evaluate_change(dict.fromkeys(NAMES, new), new, calm(new))
    assert (verdict.kind, verdict.started, as_lines(verdict.refusals)) == ("none", False, ())
    assert verdict.stages == (new,)
    begun = evaluate_change({NAMES[0]: new, NAMES[1]: old}, new, calm(new))
    whole = evaluate_change({NAMES[0]: old, NAMES[1]: old}, new, calm(new))
    if not whole.refusals:
        assert not begun.refusals
