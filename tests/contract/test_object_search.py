"""Which states `undelete` finds in a real etcd and its snapshots, over hours and days that a Lease makes pass.

The objects are custom ones, which etcd stores as JSON, so that no API server is needed to read them.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from uuid import uuid4

import pytest

from nornir_etcd.apply.undelete.search.all_sources import SearchResult, find_objects
from nornir_etcd.apply.undelete.search.listing import list_deleted
from nornir_etcd.apply.undelete.search.reader import ObjectReader
from nornir_etcd.apply.undelete.search.rows import object_rows, search_notes
from nornir_etcd.apply.undelete.search.source import ObjectSource
from nornir_etcd.etcd_client.maintenance_rpc import compact
from nornir_etcd.exceptions import BackupError, StepFailed
from nornir_etcd.model.objects import DEFINITIONS, Catalogue, ObjectId, Resource
from nornir_etcd.plan.undelete.choice import choose
from nornir_etcd.plan.undelete.item import LiveObjects, UndeleteItem
from nornir_etcd.plan.undelete.request import UndeleteRequest, apply_exclusions, parse_exclusions, parse_targets
from nornir_etcd.util.times import format_exact_time, parse_timestamp
from tests.contract.backups import TIMEOUT, database
from tests.contract.clients import client_of
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.readings import stored

pytestmark = pytest.mark.contract
WIDGETS = "widgets.example.com"
SHOP = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}, "spec": {"text": "first"}}
CATALOGUE = Catalogue(
    (
        Resource("", "v1", "namespaces", "Namespace", is_namespaced=False),
        Resource("example.com", "v1", "widgets", "Widget", is_namespaced=True),
        Resource("rbac.authorization.k8s.io", "v1", "rolebindings", "RoleBinding", is_namespaced=True),
    )
)


def read_built_in(name: ObjectId, value: bytes, _version: str) -> Any:
    """Read a namespace or a RoleBinding, which are JSON here too. tests/kubernetes has the real decoder."""
    assert not name.is_custom
    return json.loads(value)


class Story:
    """Writes below a prefix of its own, as an API server would."""

    def __init__(self, client: Any, folder: Path) -> None:
        self.client = client
        self.folder = folder
        self.prefix = f"/{uuid4()}/".encode()
        self.now = datetime.now(UTC).replace(microsecond=0) - timedelta(days=30)
        self.backups = []
        self.opened = []
        self.bodies = {}
        for name in (ObjectId("namespaces", "", "shop"), ObjectId(DEFINITIONS, "", WIDGETS)):
            client.put(name.key(self.prefix), "{}")
        self.compact()

    def wait(self, **duration: int) -> int:
        self.now += timedelta(**duration)
        key = ObjectId("leases", "kube-system", "kube-scheduler").key(self.prefix)
        return self.client.put(key, json.dumps({"spec": {"renewTime": format_exact_time(self.now)}})).header.revision

    def key(self, name: str) -> bytes:
        resource = "rolebindings" if name.startswith("grant") else WIDGETS
        return ObjectId(resource, self.bodies[name]["metadata"]["namespace"], name).key(self.prefix)

    def create(self, name: str, spec: str = "first", owner: str = "", namespace: str = "shop") -> None:
        fields = {
            "name": name,
            "namespace": namespace,
            "uid": str(uuid4()),
            "creationTimestamp": format_exact_time(self.now),
        }
        kind = {"apiVersion": "example.com/v1", "kind": "Widget"}
        if name.startswith("grant"):
            kind = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding"}
        if owner:
            fields["ownerReferences"] = [{**kind, "name": owner, "uid": self.bodies[owner]["metadata"]["uid"]}]
        self.bodies[name] = {**kind, "metadata": fields}
        self.edit(name, spec)

    def edit(self, name: str, spec: str, **fields: Any) -> None:
        self.bodies[name]["metadata"] |= fields
        self.client.put(self.key(name), json.dumps(self.bodies[name] | {"spec": {"text": spec}}))

    def delete(self, *names: str) -> None:
        for name in names:
            self.client.delete(self.key(name))

    def compact(self) -> None:
        compact(self.client, revision=self.wait(seconds=2), timeout=TIMEOUT)

    def save(self) -> None:
        self.backups.insert(0, partial(self.source, f"backup {len(self.backups) + 1}", database(self.client)))

    @contextmanager
    def source(self, name: str, content: bytes) -> Iterator[ObjectSource]:
        self.opened.append(name)
        (self.folder / name).mkdir(exist_ok=True)
        with stored(content, self.folder / name) as values:
            yield ObjectSource(name, values, self.prefix)

    def find(self, words: str = "shop", **options: Any) -> SearchResult:
        request = UndeleteRequest(parse_targets(words, "shop"), "shop", **options)
        with self.source("history", database(self.client)) as cluster:
            reader = ObjectReader(CATALOGUE, lambda: SimpleNamespace(read=read_built_in), lambda: None)
            return find_objects(cluster, reader, request, lambda: self.backups)

    def listed(self) -> list[str]:
        with self.source("history", database(self.client)) as cluster:
            objects, _ = list_deleted(cluster, UndeleteRequest(), lambda: self.backups, lambda: None)
        return [missing.name.name for missing in objects]


@pytest.fixture(scope="module")
def client(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with EtcdCluster(tmp_path_factory.mktemp("etcd")) as etcd, client_of(etcd) as connected:
        yield connected


@pytest.fixture
def story(client: Any, tmp_path: Path) -> Story:
    return Story(client, tmp_path)


def specs(findings: SearchResult) -> dict[str, str]:
    objects = (deleted.stored for deleted in findings.objects.values())
    return {entry.id.name: entry.body["spec"]["text"] for entry in objects if not entry.skipped}


def items(findings: SearchResult) -> list[UndeleteItem]:
    return choose([deleted.stored for deleted in findings.objects.values()], LiveObjects(CATALOGUE))


def rows(findings: SearchResult) -> dict[str, Any]:
    return {row.name: row for row in object_rows(items(findings), findings)}


@pytest.mark.parametrize("words", ["shop", "widgets", "widget/db"])
@pytest.mark.parametrize("sequel", ["", "save", "compact", "save compact", "compact save", "compact save compact save"])
def test_no_backup_or_compaction_hides_an_object_or_what_it_owned(story: Story, words: str, sequel: str) -> None:
    story.create("db")
    story.create("password", owner="db")
    story.create("other")
    story.save()
    story.wait(minutes=5)
    story.delete("db", "password")
    deleted_at = story.now
    for step in sequel.split():
        getattr(story, step)()
    findings = story.find(words)
    assert specs(findings) == {"db": "first", "password": "first"}
    assert story.listed() == ["db", "password"]
    row = rows(findings)["db"]
    is_stale = sequel.startswith("compact")
    assert ("from before the deletion" in str(search_notes(items(findings), findings))) == is_stale
    if is_stale:
        assert row.content_at < deleted_at < row.deleted_before
    else:
        assert row.deleted_at.replace(microsecond=0) == deleted_at


@pytest.mark.parametrize("between", ["", "save compact"])
def test_the_time_in_a_report_selects_an_earlier_state_even_within_one_second(story: Story, between: str) -> None:
    for spec in ("first", "second", "second", "third"):
        story.create("db", spec)
        story.delete("db")
        for step in between.split():
            getattr(story, step)()
    findings = story.find()
    assert specs(findings) == {"db": "third"}
    row = rows(findings)["db"]
    times = [format_exact_time(state.content_at) for state in row.other_states]
    assert times[0] in row.remedy
    assert [specs(story.find(at=parse_timestamp(time)))["db"] for time in times] == ["second", "first"]


def test_one_time_selects_the_earlier_states_of_a_whole_accident(story: Story) -> None:
    for spec in ("first", "second"):
        story.create("db", spec)
        story.create("web", spec)
        story.delete("db", "web")
    (remedy,) = {row.remedy for row in rows(story.find()).values()}
    at = parse_timestamp(remedy.partition(";")[0].split()[-1])
    assert specs(story.find(at=at)) == {"db": "first", "web": "first"}


def test_a_time_between_two_sources_gets_what_existed_then(story: Story) -> None:
    story.create("old")
    story.save()
    story.wait(hours=1)
    story.create("young")
    at = story.now + timedelta(hours=1)
    story.wait(hours=2)
    story.edit("old", "spoilt")
    story.create("late")
    story.compact()
    story.delete("old", "young", "late")
    assert specs(story.find(at=at)) == {"old": "first", "young": "first"}


def test_older_deletions_are_named_and_a_day_of_backups_is_enough(story: Story) -> None:
    for name in ("last-week", "yesterday", "today"):
        story.create(name)
    story.create("its-part", owner="yesterday")
    for names in (["last-week"], [], [], ["yesterday", "its-part"], ["today"]):
        story.save()
        story.delete(*names)
        story.wait(hours=20)
        story.compact()
    findings = story.find()
    assert story.opened == ["history", "backup 5", "backup 4"]
    assert specs(findings) == {"today": "first"}
    for name in ("yesterday", "its-part"):
        assert f"`nornir-etcd undelete {WIDGETS}/yesterday -n shop`" in rows(findings)[name].remedy
    assert specs(story.find("widget/last-week")) == {"last-week": "first"}
    story.create("today")
    assert specs(story.find()) == {"today": "first"}, "a second run must not reach further back"


def delete_namespace(story: Story, *names: str) -> None:
    """Delete it as Kubernetes does: it is marked first, and goes after its objects."""
    key = ObjectId("namespaces", "", "shop").key(story.prefix)
    story.client.put(
        key, json.dumps(SHOP | {"metadata": {"name": "shop", "deletionTimestamp": "2027-01-01T00:00:00Z"}})
    )
    story.wait(seconds=5)
    story.delete(*names)
    story.client.delete(key)


@pytest.mark.parametrize("accident", [Story.delete, delete_namespace])
@pytest.mark.parametrize("seconds", [1, 30, 600])
def test_a_revoked_grant_stays_deleted_unless_it_is_named(story: Story, accident: Any, seconds: int) -> None:
    story.client.put(ObjectId("namespaces", "", "shop").key(story.prefix), json.dumps(SHOP))
    for name in ("grant-revoked", "obsolete", "db", "grant-needed", "web"):
        story.create(name)
    story.wait(seconds=60)
    story.delete("obsolete")
    story.wait(seconds=60)
    story.delete("grant-revoked")
    story.wait(seconds=seconds)
    accident(story, "db", "grant-needed", "web")
    findings = story.find()
    assert specs(findings).keys() - {"shop"} == {"db", "grant-needed", "web"}
    assert "undelete rolebindings/grant-revoked " in rows(findings)["grant-revoked"].remedy
    assert "grant-revoked" in specs(story.find("rolebindings/grant-revoked"))


@pytest.mark.parametrize(("minutes", "expected"), [(5, {"db", "web"}), (90, {"web"})])
def test_a_namespace_that_was_deleted_twice_within_an_hour_gets_all_back(story: Story, minutes: int, expected) -> None:
    for name in ("db", "web"):
        story.client.put(ObjectId("namespaces", "", "shop").key(story.prefix), json.dumps(SHOP))
        story.create(name)
        story.wait(minutes=minutes)
        delete_namespace(story, name)
    assert specs(story.find()).keys() - {"shop"} == expected


@pytest.mark.parametrize("source", [None, "newest"])
def test_a_backup_from_before_the_accident_brings_back_no_grant_and_says_so(story: Story, source: str | None) -> None:
    for name in ("grant-revoked", "db"):
        story.create(name)
    story.save()
    story.delete("grant-revoked")
    story.wait(minutes=20)
    story.delete("db")
    story.compact()
    findings = story.find(source=source)
    assert specs(findings).keys() == {"db"}
    assert "granting access" in str(search_notes(items(findings), findings))


def test_one_command_brings_back_many_older_deletions(story: Story) -> None:
    names = [f"part-{number}" for number in range(25)]
    for name in (*names, "db"):
        story.create(name)
    story.delete(*names)
    story.wait(hours=2)
    story.delete("db")
    (remedy,) = {row.remedy for row in rows(story.find()).values() if row.remedy}
    target, _, time = remedy.strip("`").split()[-3:]
    assert specs(story.find(target, at=parse_timestamp(time))).keys() == {*names, "db"}


def test_other_deletions_of_the_same_moment_are_named_with_their_command(story: Story) -> None:
    for name in ("earlier", "together", "replaced", "equal", "renewed"):
        story.create(name, namespace="other")
    story.create("db")
    story.delete("earlier")
    story.wait(minutes=3)
    story.delete("renewed")
    story.create("renewed", "second", namespace="other")
    story.delete("db", "together", "replaced", "equal")
    story.create("replaced", "second", namespace="other")
    story.create("equal", namespace="other")
    findings = story.find()
    assert rows(findings).keys() == {"db", "together", "replaced"}
    assert rows(findings)["replaced"].differences == ["spec.text"]
    assert f"`nornir-etcd undelete {WIDGETS}/together -n other`" in rows(findings)["together"].remedy


@pytest.mark.parametrize(
    "mark", [{"deletionTimestamp": "2027-01-01T00:00:00Z"}, {"labels": {"owner": "helm", "status": "uninstalling"}}]
)
def test_content_is_from_before_the_deletion_began_if_any_source_has_that(story: Story, mark: dict[str, Any]) -> None:
    story.create("db")
    story.save()
    story.edit("db", "marked", **mark)
    story.compact()
    story.delete("db")
    assert specs(story.find()) == {"db": "first"}
    story.backups.clear()
    assert specs(story.find()) == {"db": "marked"}


def test_an_object_that_waits_for_a_finalizer_or_was_orphaned_is_found(story: Story) -> None:
    story.create("db")
    for name in ("held", "orphan"):
        story.create(name, owner="db")
    story.delete("db")
    story.edit("held", "marked", deletionTimestamp=format_exact_time(story.now))
    story.edit("orphan", "alone", ownerReferences=[])
    assert specs(story.find("widget/db")) == dict.fromkeys(("db", "held", "orphan"), "first")


def test_an_abandoned_lease_does_not_date_a_deletion(story: Story) -> None:
    story.create("db")
    story.client.put(ObjectId("leases", "kube-system", "apiserver-1").key(story.prefix), "unreadable")
    story.delete("db")
    row = rows(story.find())["db"]
    assert (row.state, row.deleted_at) == ("planned", None)


def test_a_deletion_that_no_source_shows_is_no_success(story: Story) -> None:
    story.create("db")
    story.delete("db")
    story.compact()
    story.save()
    with pytest.raises(StepFailed, match=r"no deletion.*namespaces/shop.*history and backup 1"):
        story.find()


def test_an_unreadable_backup_is_an_error_only_if_it_is_needed(story: Story) -> None:
    story.backups.append(partial(story.source, "backup 1", b"damaged"))
    with pytest.raises(BackupError):
        story.find()
    story.create("db")
    story.delete("db")
    assert "a backup was not searched" in story.find().notes[-1]


def test_a_file_never_has_the_present_object_as_the_former_one(story: Story) -> None:
    find = partial(story.find, "widget/db", folder=Path("out"))
    story.create("db")
    story.save()
    with pytest.raises(StepFailed, match="found no deletion"):
        find(source="newest")
    story.edit("db", "edited")
    assert specs(find(source="newest")) == {"db": "first"}
    story.delete("db")
    story.create("db", "present")
    story.save()
    story.compact()
    story.save()
    assert specs(find()) == {"db": "edited"}


def test_an_exclusion_takes_its_dependents_along_and_must_match(story: Story) -> None:
    story.create("db")
    story.create("password", owner="db")
    story.create("web")
    story.delete("db", "password", "web")
    findings = story.find()
    objects = apply_exclusions(findings.objects, parse_exclusions("Widget/db"), CATALOGUE)
    states = {item.id.name: item.state for item in items(findings._replace(objects=objects))}
    assert states == {"db": "left-out", "password": "left-out", "web": "planned"}
    with pytest.raises(StepFailed, match="widget/bd is not among"):
        apply_exclusions(findings.objects, parse_exclusions("widget/bd"), CATALOGUE)
