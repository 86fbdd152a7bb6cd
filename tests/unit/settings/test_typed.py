"""Variables as users type them: with units, as text, and as places on other machines."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings import Settings, load_settings
from nornir_etcd.settings.load import CONTROLLER_PATHS
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.settings.values import MAX_INLINE_CHARACTERS
from tests.effort import examples
from tests.mentions import Mentions
from tests.unit.settings.hosts import host, load, problems

AGE = "age1" + "q" * 58
SSH = "ssh-ed25519 AAAA" + "C" * 64


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("etcd_quota_backend_bytes", "8Gi", 2**33),
        ("etcd_quota_backend_bytes", "8 GiB", 2**33),
        ("etcd_quota_backend_bytes", "2G", 2 * 10**9),
        ("etcd_quota_warning_percent", "80%", 80),
        ("etcd_timeout", "5s", 5),
        ("etcd_election_timeout", "5s", 5000),
        ("etcd_renew_days", "48h", 2),
        ("etcd_ca_days", "10y", 3650),
        ("etcd_backup_warning_hours", "1.5d", 36),
        ("etcd_snapshot_count", "100_000", 100000),
        ("etcd_extra_args", "{log-level: debug, pre-vote: true}", {"log-level": "debug", "pre-vote": "true"}),
        ("etcd_extra_args", "max-request-bytes: 10Mi", {"max-request-bytes": "10485760"}),
        ("etcd_extra_args", "{metrics: any, new-flag: 1d}", {"metrics": "any", "new-flag": "1d"}),
        *(("etcd_extra_sans", text, ("a.b", "::1")) for text in ("a.b,::1", "a.b ::1", "[a.b, '::1']", "- a.b\n- ::1")),
        ("etcd_client_certificates", "/a,b.crt, /c.crt", ("/a,b.crt", "/c.crt")),
        ("etcd_backup_recipients", f"{SSH} me, at home,{AGE}\n{SSH}\n", (f"{SSH} me, at home", AGE, SSH)),
        ("etcd_waivers", "[{code: cert, reason: known}]", (("cert", "*", "known", None),)),
        *(("etcd_backup_store", text, "s3://bucket/A") for text in ("S3://bucket/A/", "s3a://bucket/A")),
        *(("etcd_backup_store", text, "/mnt/a b") for text in ("file:///mnt/a%20b", "file://localhost/mnt/a b")),
        *(("etcd_backup_store", text, "gs://my_bucket/A") for text in ("gcs://my_bucket/A/", "GS://my_bucket/./A")),
        *(
            ("etcd_backup_store", f"{url}/", url)
            for url in ("az://etcd", "sftp://NAS/~", "sftp://me@example.com@nas:2222/srv/etcd", "sftp://[fd00::1]:22/a")
        ),
        ("etcd_backup_store", "./nas:/export", "nas:/export"),
        ("etcd_backup_store", "backups/12:00", "backups/12:00"),
    ],
    ids=short_repr,
)
def test_a_text_means_the_same_in_the_inventory_and_as_an_override(name: str, text: str, value: object) -> None:
    assert getattr(load({name: text}), name) == getattr(load(**{name: text}), name) == value


UNITS = {"_bytes": " B", "_percent": "%", "_days": "d", "_hours": "h", "_ms": "ms", "_interval": "ms", "_timeout": "s"}


@pytest.mark.parametrize("name", [name for name in Settings.model_fields if name.endswith(tuple(UNITS))])
def test_every_variable_with_a_unit_reads_it(name: str) -> None:
    unit = "ms" if name == "etcd_election_timeout" else UNITS[name[name.rindex("_") :]]
    default = getattr(load(), name)
    assert getattr(load({name: f"{default}{unit}"}), name) == default


def test_a_threshold_with_a_unit_counts_as_the_default_if_it_is_the_same() -> None:
    assert load(etcd_fragmentation_warning_bytes="100Mi").etcd_fragmentation_warning_percent == 45
    assert load(etcd_fragmentation_warning_bytes="200Mi").etcd_fragmentation_warning_percent == 0


BAD_SFTP_URLS = ("sftp://nas", "sftp://nas:etcd", "sftp://nas:70000/a", "sftp://-oX/a", "sftp://nas/a/../b")


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("etcd_renew_days", "12h", Mentions("days", "1 to 36500", "'12h'")),
        ("etcd_timeout", "1,5s", Mentions("as in 1.5h")),
        ("etcd_quota_warning_percent", "0.8", Mentions("write 80% or 80, not 0.8")),
        ("etcd_extra_args", "{auto-compaction-retention: 1d}", Mentions("; write 24h")),
        ("etcd_extra_args", "{grpc-keepalive-interval: 90 min}", Mentions("; write 90m")),
        ("etcd_extra_args", "{log-level:debug}", Mentions("colon", "space")),
        ("etcd_extra_args", "log-level=debug", Mentions("write it as {log-level: debug, max-txn-ops: 256}")),
        ("etcd_extra_args", "{a: b, a: c}", Mentions("line 1, column 8", 'duplicate key "a"')),
        ("registry", "harbor.example.com/team", Mentions("a path belongs in registry_project")),
        ("etcd_backup_store", "s3:/bucket", Mentions("write s3:// with two slashes")),
        ("etcd_backup_store", "sftp:nas:/etcd", Mentions("write sftp:// with two slashes")),
        ("etcd_backup_store", "me@nas:etcd", Mentions("write sftp://USER@HOST/FOLDER")),
        *(("etcd_backup_store", url, Mentions("sftp://USER@HOST:PORT/FOLDER")) for url in BAD_SFTP_URLS),
        ("etcd_backup_store", "az://account.blob.core.windows.net/etcd", Mentions("URL in etcd_backup_endpoint")),
        ("etcd_backup_store", "abfss://etcd@account.dfs.core.windows.net", Mentions("write az://CONTAINER/PREFIX")),
        *(
            ("etcd_backup_store", f"sftp://me:{password}@nas/etcd", Mentions("log in with a key", without="HIDDEN"))
            for password in ("HIDDEN", "12/HIDDEN", "a@HIDDEN:b", "a?HIDDEN", "HIDDEN?a")
        ),
        *(
            (name, text, Mentions("expected", without="HIDDEN"))
            for name in ("etcd_backup_store", "etcd_backup_endpoint")
            for text in ("az://etcd?sv=1&sig=HIDDEN", "https://a.example.com/?sig=HIDDEN", "https://me:HIDDEN@a/b")
        ),
        ("etcd_backup_endpoint", "AccountName=a;AccountKey=HIDDEN==", Mentions("a URL", without="HIDDEN")),
    ],
)
def test_a_refusal_says_how_to_write_it(name: str, text: str, expected: Mentions) -> None:
    (line,) = problems(**{name: text})
    assert line == expected


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("{a: " * 2000, "nested too deeply"),
        ("{a: &a [*a]}", "an alias refers to a value that contains it"),
        ("{a: " + "b" * MAX_INLINE_CHARACTERS + "}", "at most 65536 characters"),
    ],
    ids=short_repr,
)
def test_yaml_in_a_text_has_limits(text: str, limit: str) -> None:
    (line,) = problems(etcd_extra_args=text)
    assert limit in line


REMOTE = ("nas:/export/etcd", "me@nas:etcd", "[fd00::1]:/etcd", "nfs://nas/etcd", r"\\nas\etcd", "gs://b", "C:\\etcd")


@pytest.mark.parametrize("name", CONTROLLER_PATHS)
def test_a_place_on_another_machine_never_becomes_a_local_folder(name: str) -> None:
    more = ("//nas/etcd", "file://nas/etcd") if name == "etcd_backup_store" else ()
    for text in (*REMOTE, *more, "s3:/bucket", "arn:aws:s3:::bucket", "~/etcd", "$HOME/etcd"):
        (line,) = problems(**{name: text})
        assert line.startswith(f"master-1: {name}: expected "), text


@pytest.mark.parametrize(
    ("data", "words"),
    [
        ({"etcd_backup_endpoint": "https://s3.example.com", "etcd_backup_store": "bucket/etcd"}, "is a folder on the"),
        ({"etcd_extra_args": "{auto-compaction-mode: revision, auto-compaction-retention: 1h}"}, "never compacts"),
    ],
)
def test_what_works_but_cannot_be_meant_is_a_warning(data: dict[str, str], words: str) -> None:
    (warning,) = load_settings([host(own=data)])[1]
    assert words in warning


@pytest.mark.parametrize("project", ["", None])
def test_a_registry_may_have_no_project(project: str | None) -> None:
    assert load(registry="registry.k8s.io", registry_project=project).etcd_image == "registry.k8s.io/etcd:3.5.16-0"


@pytest.mark.costly
@given(
    st.sampled_from(["max-txn-ops", "max-request-bytes", "auto-compaction-retention", "corrupt-check-time", "cors"]),
    st.text("0123456789_.xXehmsdGi+-*:/,{}[]!&'\" ", max_size=25),
)
@examples(1000)
def test_any_value_of_a_flag_is_read_or_one_line(flag: str, text: str) -> None:
    for value in ({flag: text}, f"{{{flag}: {text}}}"):
        lines: tuple[str, ...] = ()
        try:
            assert flag in load(etcd_extra_args=value).etcd_extra_args
        except InventoryError as error:
            lines = error.problems
        assert len(lines) <= 1
        assert all(line.isprintable() and "value_error" not in line for line in lines)
