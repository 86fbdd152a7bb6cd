"""The faults that the examples have found, each with a small input."""

from __future__ import annotations

import json
import os
import tarfile
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import main as ruamel

from nornir_etcd.deployment.files import pod
from nornir_etcd.deployment.files.config_file import config_flags
from nornir_etcd.deployment.files.service import unit_flags
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.etcd import database, log, metrics
from nornir_etcd.etcd.database import LITTLE_ENDIAN
from nornir_etcd.exceptions import BackupDamaged, ImageError, InventoryError
from nornir_etcd.images.archive import read_archive_images
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.encryption_config import parse_config
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.console import mesh_table
from nornir_etcd.report.document import from_json, to_json
from nornir_etcd.unknown import Unknown
from nornir_etcd.util import yaml_document
from tests.unit.backups import samples as backups
from tests.unit.backups.snapshots import header
from tests.unit.deployment.files.services import ETCD, READS, VARIABLES, service
from tests.unit.deployment.runtimes.samples import RUN, SYSTEMD
from tests.unit.etcd import metric_samples
from tests.unit.etcd.wal_files import Wal
from tests.unit.parsers import disks
from tests.unit.parsers.archives import signed
from tests.unit.parsers.reader import watchdog
from tests.unit.parsers.scenes import HOST, scene, scenes
from tests.unit.parsers.texts import DATA
from tests.unit.report.samples import deep_verify

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("number", range(4))
def test_a_definition_that_the_host_cannot_print_is_not_replaced(number: int) -> None:
    cluster = scenes()[number]
    assert cluster.plan("deploy", cluster.observation(cluster.read({}))).steps
    host = cluster.read({cluster.definition: (1, "", "head: error reading: Input/output error")})
    (refusal,) = cluster.plan("deploy", cluster.observation(host)).refusals
    assert (refusal.code, refusal.host) == ("file.unreadable", HOST)


@pytest.mark.parametrize(
    ("name", "old", "new"),
    [
        ("containerd", '"CONTAINER_RUNNING"', "null"),
        ("containerd", '"CONTAINER_RUNNING"', '"CONTAINER_RUN"'),
        ("containerd", 'container.name": "etcd"', 'container.name": ["etcd"]'),
        ("containerd", '"id": "c9', '"id": "\' c9'),
        ("docker", '"running"', "1"),
        ("docker", '"container":', '"other":'),
        ("docker", '"id":"a1', '"id":"-a1'),
    ],
)
def test_an_unclear_container_is_not_taken_for_one_that_has_ended(name: str, old: str, new: str) -> None:
    recorded = DATA / ("docker/containers-running.txt" if name == "docker" else "crictl/ps-all.json")
    with pytest.raises(ValueError, match="a container"):
        runtime(name).parse_containers(recorded.read_text().replace(old, new))


def test_an_incomplete_answer_of_systemd_is_unclear() -> None:
    with pytest.raises(ValueError, match="without InvocationID"):
        SYSTEMD.parse_containers(RUN.partition("=019f")[0])
    for text in ("\n", "etcd:3.5.30\n"):
        with pytest.raises(ValueError, match="expected an image and its digests"):
            SYSTEMD.parse_images(text)


def test_a_user_id_is_a_number() -> None:
    answers = ("998\n", "0\0\0", "0; reboot\n")
    assert [scene().read({"user": (0, text, "")}).etcd_uid for text in answers] == ["998", "", ""]


def test_a_rotation_places_no_files_while_a_runtime_does_not_answer() -> None:
    cluster = scene()
    code, stat, errors = cluster.parts["stat"]
    owners = {"stat": (code, stat.replace("|0:0|", "|7:7|"), errors)}
    assert cluster.plan("certs rotate-ca", cluster.observation(cluster.read(owners))).steps
    host = cluster.read(owners | {"containers": (1, "", "connection refused")})
    (refusal,) = cluster.plan("certs rotate-ca", cluster.observation(host)).refusals
    assert (refusal.code, refusal.host) == ("runtime.silent", HOST)


def test_a_folder_without_a_mode_closes_nothing() -> None:
    host = scene().read({"above": (0, "/etc/kubernetes/pki/etcd|/etc/kubernetes/pki/etcd\n/etc|a|0\n", "")})
    assert host.files["/etc/kubernetes/pki/etcd"].closed == 0o070


def test_a_refusal_is_one_line_whatever_it_quotes() -> None:
    assert str(Refusal("data.unreadable", "a", "od: one\nod: two")) == "a: od: one od: two"


@pytest.mark.parametrize("kind", ["safe", "rt"])
@pytest.mark.parametrize(
    "text",
    [
        "%YAML 1.3\n---\na: b",
        "%YAML 2.0\n---\na: b",
        'a: "\\U99999999"',
        "a: 9999-12-31 23:59:59.9999999",
        "a: !!omap [b: 1, b: 2]",
        "a: {[[b]]: c}",
    ],
)
def test_yaml_that_breaks_its_parser_is_one_line(text: str, kind: str) -> None:
    with pytest.raises(InventoryError, match=r"^file: .*$"):
        yaml_document.load(text, "file", kind)


def test_yaml_is_read_alike_if_the_parser_in_c_is_installed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ruamel, "CParser", type("CParser", (), {"__init__": lambda *_: pytest.fail("it is used")}))
    assert yaml_document.load("a: [http://b:1]", "file") == {"a": ["http://b:1"]}


def test_an_encryption_configuration_with_an_impossible_character_is_refused() -> None:
    with pytest.raises(ValueError, match="not an EncryptionConfiguration"):
        parse_config('a: "\\U99999999"', [])


@pytest.mark.costly
def test_a_configuration_file_full_of_values_is_refused() -> None:
    with pytest.raises(ValueError, match="limit of 5,000 values"):
        config_flags("a: b\n" * 50_000)


@pytest.mark.parametrize("provider", ["kms: {name: [a]}", "aescbc: {keys: [{name: [a], secret: 0}]}"])
def test_the_name_of_a_key_is_a_text(provider: str) -> None:
    with pytest.raises(ValueError, match="not an EncryptionConfiguration"):
        parse_config(f"resources: [{{resources: [secrets], providers: [{provider}]}}]", ["aa"])


def test_aliases_name_only_so_many_keys() -> None:
    def repeated(times: int) -> str:
        providers = f"[&p {{identity: {{}}}}{', *p' * (times - 1)}]"
        return f"resources: [&e {{resources: [{'secrets, ' * times}], providers: {providers}}}{', *e' * (times - 1)}]"

    assert len(parse_config(repeated(20), [])["secrets"]) == 20**3
    with pytest.raises(ValueError, match="limit of 20,000 keys"):
        parse_config(repeated(30), [])


@pytest.mark.parametrize(
    ("context", "dropped"),
    [
        ([None], set()),
        ({"capabilities": "ALL"}, set()),
        ({"capabilities": {"drop": 1}}, set()),
        ({"capabilities": {"drop": [["CHOWN"], "ALL"]}}, {"ALL"}),
    ],
)
def test_capabilities_of_another_form_are_ignored(context: object, dropped: set[str]) -> None:
    assert pod.capabilities({"securityContext": context}, "drop") == dropped


@pytest.mark.costly
def test_the_variables_of_a_unit_take_little_time_and_memory() -> None:
    with watchdog(10):
        spaces = " " * 200_000
        assert (
            unit_flags(service(ETCD, READS, files={VARIABLES: f"ETCD_NAME=a{spaces}b\\  \n"}))["name"] == f"a{spaces}b "
        )
    with pytest.raises(ValueError, match="limit of 262,144 characters"):
        unit_flags(service(f"{ETCD} {'${A}' * 1000}", f"Environment=A={'a' * 1000}"))


def reading(content: bytes) -> database.Read:
    return lambda start, size: content[start : start + size]


@pytest.mark.parametrize("member", [b"[]", b'{"name": 1}', b'{"peerURLs": 1}', b'{"peerURLs": [[]]}', b"[" * 3000])
def test_a_member_of_another_form_is_damage_of_the_database(member: bytes) -> None:
    with pytest.raises(ValueError, match="a member cannot be read"):
        database.members_in_database(reading(disks.database(member)))


def test_pages_that_name_each_other_many_times_are_damage() -> None:
    content = disks.with_page(disks.database(), 9, disks.branch(9, [3] * 250))
    for number in range(3, 8):
        content = disks.with_page(content, number, disks.branch(number, [number + 1] * 250))
    with watchdog(10), pytest.raises(ValueError, match="page 8 is used twice"):
        database.lease_count(reading(content))


def test_a_page_of_gigabytes_is_not_read() -> None:
    meta = database.Meta(LITTLE_ENDIAN, disks.PAGE, 2, 2**21)
    with pytest.raises(ValueError, match="limit of 256 MiB"):
        database.read_page(lambda _start, _size: LITTLE_ENDIAN.head.pack(2, 2, 0, 2**20), meta, 2)


@pytest.mark.parametrize("kind", [0, 6])
def test_a_record_of_an_unknown_type_is_damage_of_the_wal(kind: int) -> None:
    assert Wal().entry(2, 1).add(kind, b"a").read().damage.endswith(f"the unknown type {kind}")


def test_a_transaction_that_is_nested_very_deeply_counts_as_a_write() -> None:
    log_read = Wal().entry(2, 1, disks.transaction(50)).entry(2, 2, disks.transaction(1200)).read()
    assert [entry.write.kind for entry in log_read.uncommitted] == ["txn", "other"]


@pytest.mark.parametrize("bound", ["1e308", "-Inf"])
def test_a_bucket_with_an_impossible_bound_makes_metrics_unknown(bound: str) -> None:
    assert isinstance(metrics.parse_metrics(metric_samples.text(fsync={bound: 9, "+Inf": 9})), Unknown)


def test_a_level_that_is_no_text_is_no_exit() -> None:
    assert log.exit_reason(['{"level": {}, "msg": "a"}']) == ""


@pytest.mark.parametrize(
    ("content", "cause"),
    [(header(2**40, tarfile.GNUTYPE_LONGNAME), "limit of 32 MiB"), (header(0) + header(-512), "no tar|an archive of")],
    ids=["long name", "negative size"],
)
def test_an_archive_of_images_with_an_impossible_size_is_refused(content: bytes, cause: str, tmp_path: Path) -> None:
    (tmp_path / "a.tar").write_bytes(content)
    os.truncate(tmp_path / "a.tar", 2**26)  # newer Pythons read a name in pieces, and would first notice a short file
    with pytest.raises(ImageError, match=cause):
        read_archive_images(tmp_path / "a.tar")


def test_a_time_without_a_zone_counts_as_utc_in_a_report_and_is_in_no_backup() -> None:
    time = "2026-01-02T03:04:05"
    report = from_json(json.dumps(json.loads(to_json(deep_verify())) | {"started_at": time}))
    assert report.started_at.isoformat() == f"{time}+00:00"
    with pytest.raises(BackupDamaged, match="cannot be read"):
        BackupManifest.from_bytes(manifest_with(created_at=time), "file")


def test_an_impossible_time_is_refused_in_a_report_and_in_a_backup() -> None:
    time = "0001-01-01T00:00:00+23:59"
    with pytest.raises(ValueError, match=r"a time .* in started_at"):
        from_json(json.dumps(json.loads(to_json(deep_verify())) | {"started_at": time}))
    with pytest.raises(BackupDamaged, match="cannot be read"):
        BackupManifest.from_bytes(manifest_with(created_at=time), "file")


def test_a_report_with_a_member_twice_has_a_column_for_each_connection() -> None:
    (cluster,) = deep_verify().clusters
    headings, rows = mesh_table(cluster.model_copy(update={"members": cluster.members * 2}))
    assert {len(row) for row in rows} == {len(headings)}


def test_an_impossible_number_is_refused_in_a_report_and_in_a_backup() -> None:
    report = json.loads(to_json(deep_verify()))
    report["clusters"][0]["members"][0]["db_size"] = 10**400
    with pytest.raises(ValueError, match=r"range.*db_size"):
        from_json(json.dumps(report))
    assert BackupManifest.from_bytes(manifest_with(), "file")
    for size in (-1, 10**400):
        with pytest.raises(BackupDamaged, match="cannot be read"):
            BackupManifest.from_bytes(manifest_with(files=[{"name": "a", "size": size, "sha256": ""}]), "file")


def manifest_with(**fields: Any) -> bytes:
    return signed(json.dumps(backups.manifest().model_dump(mode="json") | fields).encode())
