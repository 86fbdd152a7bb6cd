"""What fills a database: names of keys, sums, advice, growth, the treemap, and every output format."""

from __future__ import annotations

import json
from collections import Counter
from itertools import combinations
from typing import TYPE_CHECKING

import jsonschema
import pytest
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client.parser import text_string_to_metric_families

from nornir_etcd.etcd.keys import MAX_SHOWN_KEY_BYTES, TOP_LEVEL, key_text, locate_key
from nornir_etcd.report.document import from_json, report_schema, to_json
from nornir_etcd.report.growth import with_growth
from nornir_etcd.report.html import to_cell
from nornir_etcd.report.model import Report
from nornir_etcd.report.outputs import RENDERERS
from nornir_etcd.report.usage import tally
from nornir_etcd.report.usage.model import OTHER
from nornir_etcd.report.usage.text import usage_sentence
from nornir_etcd.report.usage.treemap import HEIGHT, WIDTH, Box, squarify, treemap
from tests.mentions import Mentions
from tests.unit.report import samples
from tests.unit.report.terminal import printed
from tests.unit.report.usage import MIB, counted, objects, report_of

if TYPE_CHECKING:
    from nornir_etcd.etcd.keys import StoredKey

SEGMENTS = st.sampled_from([b"", b"registry", b"secrets", b"a.b", b"services", b"specs"]) | st.binary(max_size=3)
NAMES = st.builds(bytes.__add__, st.sampled_from([b"", b"/registry/"]), st.lists(SEGMENTS, max_size=5).map(b"/".join))
KEYS = st.dictionaries(NAMES, st.tuples(st.integers(1, 2**21), st.integers(0, 5)), max_size=40).map(
    lambda keys: [(key, size, former + 1, former * size, "") for key, (size, former) in keys.items()]
)


@pytest.mark.parametrize(
    ("key", "place"),
    [
        (b"/registry/pods/shop/web.1", ("pods", "shop", True)),
        (b"/registry/minions/node-1", ("nodes", "", True)),
        (b"/registry/masterleases/192.0.2.1", ("masterleases", "", True)),
        (b"/registry/ranges/serviceips", ("ranges", "", True)),
        (b"/registry/services/specs/shop/web", ("services", "shop", True)),
        (b"/registry/services/endpoints/shop/web", ("endpoints", "shop", True)),
        (b"/registry/cert-manager.io/certificates/shop/web", ("certificates.cert-manager.io", "shop", True)),
        (b"/registry/cert-manager.io/clusterissuers/acme", ("clusterissuers.cert-manager.io", "", True)),
        (b"/kubernetes.io/secrets/shop/web", ("secrets", "shop", True)),
        (b"/openshift.io/routes/shop/web", ("routes", "shop", True)),
        (b"/registry/health", ("/registry/", "", False)),
        (b"/calico/ipam/v2/handle/a", ("/calico/", "ipam", False)),
        (b"vault/core", ("vault/", "", False)),
        (b"compact_rev_key", (TOP_LEVEL, "", False)),
    ],
)
def test_a_key_is_grouped_as_kubectl_shows_it(key: bytes, place: tuple[str, str, bool]) -> None:
    assert locate_key(key) == place


@given(NAMES, st.binary().filter(lambda name: b"/" not in name))
def test_all_keys_of_a_folder_belong_together(folder: bytes, name: bytes) -> None:
    assert locate_key(folder + b"/" + name) == locate_key(folder + b"/")


@given(st.binary() | st.text().map(str.encode), st.integers(1, 200))
def test_any_key_is_shown_as_a_printable_line_of_limited_length(key: bytes, times: int) -> None:
    text = key_text(key * times)
    assert text.isprintable()
    assert len(text) <= 4 * MAX_SHOWN_KEY_BYTES + 3


@given(KEYS)
def test_resources_and_their_namespaces_add_up_to_all_keys(keys: list[StoredKey]) -> None:
    usage = counted(keys)
    expected = {"key_count": len(keys), "size": sum(key[1] for key in keys), "former_size": sum(key[3] for key in keys)}
    for field, total in expected.items():
        assert getattr(usage.total, field) == sum(getattr(resource, field) for resource in usage.resources) == total
        assert sum(row[field] for row in report_of(usage).table("usage")) == total
    assert [key.size for key in usage.largest] == sorted((key[1] for key in keys), reverse=True)[
        : tally.MAX_LISTED_KEYS
    ]
    revised = sorted((key[2] for key in keys if key[2] > 1), reverse=True)
    assert [key.revisions for key in usage.most_revised] == revised[: tally.MAX_LISTED_KEYS]


@pytest.mark.costly
def test_of_very_many_groups_the_largest_are_listed_with_exact_sums() -> None:
    keys = [(b"/app-%d/tenant/key" % n, 1 + n * 7919 % 3001, 1, 0, "") for n in range(3000)]
    keys += [(b"/app-%d" % n, 2, 1, 0, "") for n in range(3000)]  # small at first, and between all the folders
    keys += [(b"/registry/pods/team-%d/web" % n, 1 + n * 7919 % 503, 1, 0, "") for n in range(500)]
    sizes: Counter[str] = Counter()
    for key, size, *_ in keys:
        sizes[locate_key(key).resource] += size
    usage = counted(keys)
    assert [(resource.name, resource.size) for resource in usage.resources[:-1]] == sizes.most_common(
        tally.MAX_LISTED_RESOURCES
    )
    assert (usage.resources[-1].name, sum(resource.size for resource in usage.resources)) == (OTHER, sizes.total())
    assert usage.resources[0].namespaces == usage.namespaces
    assert len(usage.namespaces) == tally.MAX_LISTED_NAMESPACES + 1


def test_a_small_cluster_gets_no_advice() -> None:
    keys = objects("events/default/", 900, 700) + objects("leases/kube-system/", 9, 500, revisions=300)
    keys += objects("secrets/shop/sh.helm.release.v1.", 30, 90_000)
    assert [resource.advice for resource in counted(keys, compact_revision=0).resources] == [[], [], []]


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        (objects("events/ci/", 50, MIB), Mentions("`kubectl get events -n ci`; lower `--event-ttl`")),
        (objects("leases/ci/", 50, MIB), Mentions("whose holder is gone")),
        (objects("secrets/ci/sh.helm.release.v1.", 50, MIB), Mentions("Helm", "50 revisions", "50.0 MiB")),
        (objects("secrets/ci/token", 50, MIB), Mentions("`kubectl get secrets -n ci`")),
        (objects("acme.io/reports/a`;reboot/", 50, MIB), Mentions("`kubectl get reports.acme.io -A`")),
        (objects("configmaps/ci/state", 1, MIB, 500), Mentions("state0", "500 revisions", "client")),
        (objects("leases/kube-node-lease/", 1000, 500, 120), Mentions("former revisions", "compacted")),
        ([(b"/app/blob", 50 * MIB, 1, 0, "")], Mentions("not objects of Kubernetes")),
    ],
)
def test_a_large_resource_gets_the_advice_that_fits(keys: list[StoredKey], words: Mentions) -> None:
    (advice,) = counted(keys).resources[0].advice
    assert advice == words


def test_only_the_first_three_get_advice() -> None:
    keys = [key for name in "abcd" for key in objects(f"{name}/ci/", 50, MIB)]
    assert [len(resource.advice) for resource in counted(keys).resources] == [1, 1, 1, 0]


def test_the_sentence_begins_with_what_takes_the_most_and_marks_estimates() -> None:
    keys = objects("events/ci/", 60, MIB) + objects("secrets/ci/", 20, MIB, revisions=2)
    assert usage_sentence(counted(keys)) == Mentions(
        "events 60.0 MiB (60 %), secrets 20.0 MiB (20 %);", "revisions take 20.0 MiB", "of secrets", lines=1
    )
    looping = counted(keys + objects("configmaps/ci/state", 1, MIB, 901), live=True)
    assert usage_sentence(looping) == Mentions("former revisions", "about 920 MiB", "/registry/configmaps/ci/")
    assert "~900 MiB" in printed(report_of(looping))
    deleted = counted([], live=True, db_size_in_use=100 * MIB)
    assert usage_sentence(deleted) == Mentions("no keys", "about 100 MiB", "deleted keys", lines=1)


def test_growth_is_shown_for_what_has_grown_is_new_and_is_gone() -> None:
    before = report_of(counted(objects("events/ci/", 10, 1024) + objects("jobs/ci/", 2, 100)))
    after = report_of(counted(objects("events/ci/", 30, 1024) + objects("pods/shop/", 1, 50)))
    grown = with_growth(after, before)
    rows = [(row["resource"], row["added_keys"], row["added_size"]) for row in grown.table("usage")]
    assert rows == [("events", 20, 20480), ("pods", 1, 50), ("jobs", -2, -200)]
    assert Mentions("+19.9 KiB, +19 keys", "events: +20.0 KiB, +20 keys") in printed(grown).splitlines()
    assert with_growth(after, None) == after


def test_growth_is_unknown_for_what_the_earlier_report_may_have_among_its_others() -> None:
    keys = [key for number in range(30) for key in objects(f"pods/team-{number}/", 1, 100 + number)]
    grown = with_growth(report_of(counted(keys + objects("pods/team-0/new", 1, 999))), report_of(counted(keys)))
    first, second, *_, last = grown.table("usage")
    assert [row["added_size"] for row in (first, second, last)] == [None, 0, None]


def test_only_a_file_is_compared_with_a_cluster_of_another_name() -> None:
    usage = counted(objects("pods/ci/", 1, 1))
    (other,) = with_growth(report_of(usage), report_of(usage, "other")).clusters
    assert (other.usage, len(other.notes)) == (usage, 1)
    (file,) = with_growth(report_of(usage), report_of(counted([], source="file a.db"), "a.db")).clusters
    assert file.usage.total.added_keys == 1


@given(st.lists(st.integers(1, 2**34), min_size=1, max_size=25), st.integers(1, 1200), st.integers(1, 520))
def test_boxes_fill_their_box_in_proportion_without_overlapping(sizes: list[int], width: int, height: int) -> None:
    boxes = squarify(sizes, Box(0, 0, width, height))
    assert [box.width * box.height / width / height for box in boxes] == pytest.approx([s / sum(sizes) for s in sizes])
    assert all(box.x + box.width <= width + 1e-6 and box.y + box.height <= height + 1e-6 for box in boxes)
    for one, other in combinations(boxes, 2):
        across = min(one.x + one.width, other.x + other.width) - max(one.x, other.x)
        down = min(one.y + one.height, other.y + other.height) - max(one.y, other.y)
        assert min(across, down) < 1e-6


@given(KEYS)
def test_the_tiles_of_any_keys_are_in_the_picture(keys: list[StoredKey]) -> None:
    for x, y, width, height in (tile.box for tile in treemap(counted(keys))):
        assert 0 <= x <= x + width <= WIDTH
        assert 0 <= y <= y + height <= HEIGHT


@pytest.mark.costly
@pytest.mark.parametrize("other", [report_of(None), samples.second_deploy(), samples.findings_of_each_severity()])
def test_every_format_shows_the_usage_whatever_the_runbook(other: Report) -> None:
    usage = counted(objects("widgets/shop/", 50, MIB))
    report = other.model_copy(update={"clusters": [other.clusters[0].model_copy(update={"usage": usage})]})
    for form in (*RENDERERS.values(), to_cell, printed):
        assert "widgets" in form(report), form
    assert ("largest keys" in printed(report)) == (report.runbook == "usage")
    assert from_json(to_json(report)) == report
    jsonschema.validate(json.loads(to_json(report)), report_schema())


def test_names_of_keys_are_no_markup_in_any_format() -> None:
    name = b'<img src=x>"\x1b[2J\n\xff|' + "\u202e".encode()
    report = report_of(counted([(b"/registry/%s/%s/%s" % (name, name, name * 100), 50 * MIB, 200, 900 * MIB, "")]))
    for suffix, form in (RENDERERS | {"cell": to_cell, "console": printed}).items():
        text = form(report)
        assert not {"\x1b", "\u202e"} & set(text), suffix
        assert "<img" not in text or suffix in {".json", ".jsonl", ".prom", "console"}, suffix


def test_metrics_have_a_limited_number_of_series_and_mark_estimates() -> None:
    keys = [key for number in range(500) for key in objects(f"kind{number}/team-{number}/", 1, 10, revisions=2)]
    families = text_string_to_metric_families(RENDERERS[".prom"](report_of(counted(keys, live=True))))
    series = {family.name.removeprefix("nornir_etcd_usage_"): family.samples for family in families}
    assert (len(series["resource_keys"]), len(series["namespace_keys"])) == (
        tally.MAX_LISTED_RESOURCES + 1,
        tally.MAX_LISTED_NAMESPACES + 1,
    )
    assert sum(sample.value for sample in series["resource_bytes"]) == 5000
    assert {sample.labels["estimated"] for sample in series["resource_former_bytes"]} == {"true"}


def test_the_snapshot_of_a_member_has_no_estimates() -> None:
    keys = objects("pods/shop/", 10, MIB, revisions=3)
    for is_live_snapshot in (False, True):
        report = report_of(counted(keys, live=True, is_live_snapshot=is_live_snapshot))
        assert ("~20" in printed(report)) != is_live_snapshot
        assert ("~20" in RENDERERS[".html"](report)) != is_live_snapshot
        assert ('estimated="true"' in RENDERERS[".prom"](report)) != is_live_snapshot
        assert 'source="backup"' not in RENDERERS[".prom"](report)


@pytest.mark.parametrize("suffix", RENDERERS)
def test_an_empty_database_has_a_report(suffix: str) -> None:
    assert RENDERERS[suffix](report_of(counted([])))
