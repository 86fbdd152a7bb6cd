"""The page of the limits, from the constants that enforce them."""

from __future__ import annotations

from typing import Final

from docs.generator.markdown import blocks, table
from nornir_etcd.ansible import ask, playbook
from nornir_etcd.apply.data import recovery, restore, restore_data
from nornir_etcd.apply.members.clear import PURGE_DEADLINE_SECONDS
from nornir_etcd.apply.undelete.search import all_sources, listing, one_source, reader
from nornir_etcd.apply.upgrade.rehearsal import MIN_BYTES_PER_SECOND
from nornir_etcd.backups import containers, files, folder, snapshot, stream
from nornir_etcd.backups.containers import _MAX_PADDING_BYTES, _MAX_ZIP_DIRECTORY_BYTES
from nornir_etcd.backups.snapshot import _SPARE_BYTES
from nornir_etcd.deployment.files import config_file, pod, unit
from nornir_etcd.engine import groups
from nornir_etcd.etcd import database
from nornir_etcd.etcd.durations import SLOWEST_BYTES_PER_SECOND, seconds_to_read
from nornir_etcd.etcd.encryption_counts import MAX_ROWS
from nornir_etcd.etcd.prefixes import MAX_PREFIXES
from nornir_etcd.etcd_client import rpc, watch
from nornir_etcd.images import archive, blob
from nornir_etcd.model import encryption_config
from nornir_etcd.observe.activity.log.read import MAX_DOCKER_LINES, MAX_LOG_SECONDS, MIN_LOG_SECONDS
from nornir_etcd.observe.activity.member import MAX_WRITES
from nornir_etcd.report import document, saved
from nornir_etcd.report.usage import advice, clients, tally
from nornir_etcd.runbooks.commands import diagnose
from nornir_etcd.settings import values
from nornir_etcd.settings.layers import _MAX_DEPTH, _MAX_REFERENCES
from nornir_etcd.settings.values import _MAX_PATH_LENGTH
from nornir_etcd.signers.passphrase import _MAX_BYTES as MAX_PASSPHRASE
from nornir_etcd.ssh import known_hosts
from nornir_etcd.ssh.deadline import UNTIL_STALLED
from nornir_etcd.util import quantities, textfile, yaml_document
from nornir_etcd.util.yaml_text import _MAX_NODES

INTRODUCTION: Final = """
# Limits

A file or value that exceeds a limit is refused with one line that names it and the limit, before anything is changed.
The exit code is 2. If the file belongs to one cluster, such as the manifest of a member or the snapshot for `restore`,
the error appears in the report of that cluster instead. A backup whose manifest is too large counts as damaged.

[How to write values](values.md) shows which notations and encodings are read, and [Settings](settings.md) the range of
each variable.
"""
MEMORY: Final = """
A report is read into memory: `report diff` of two files of 40 MB needs about 500 MiB. If the process cannot get that
much, it prints one line and exits with 2 as well.
"""
TIME: Final = f"""
Work that shows its progress only fails when it stalls. etcd shows none while it reads its database, so such work gets
*time by size*: 1 s for every {SLOWEST_BYTES_PER_SECOND // 10**6} MB, or {seconds_to_read(8 * 2**30) / 60:.0f} minutes
for 8 GiB. A member that has exited gets none.
"""
DIAGNOSIS: Final = """
A symptom counts if it lasts for 5 s, or for a quarter of `--duration` if that is less. Each member gets nine small
reads and one scrape a second, and a short watch of all keys if there are many writes. A write of `--write` has 1 KiB.
"""
USAGE: Final = """
What is not listed is added up as `(other)`. The name of an encryption key is shown up to its first colon, and
`(unknown)` stands for values that name no provider. Plain text is listed for Secrets, and for resources that also have
encrypted values. If a compaction removes the revision that is read page by page, the rest is read at the newest one.
"""
FORMATS: Final = """
7z, GPG and zips with a password are refused. `zstd --long` needs up to 2 GiB of memory. A database of a big-endian host
(s390x) can be checked anywhere, but only restored on such hosts.
"""
OTHER_TIME: Final = """
The kubelet has its own limit. With the template's `startupProbe`, which has kubeadm's times, it restarts an etcd that
has not read its database after about 4 minutes. For 8 GiB, the disk must read 36 MB/s: on a slower one, raise
`failureThreshold` in `templates/etcd.yaml.j2`. The template's systemd unit has no such limit. In another tool's unit,
check `TimeoutStartSec`.
"""
HEADER: Final = ("what", "limit")


def _size(count: int) -> str:
    units = {"GiB": 2**30, "MiB": 2**20, "KiB": 2**10, "bytes": 1}
    return next(f"{count // size:,} {unit}" for unit, size in units.items() if count % size == 0)


def _sizes() -> dict[str, str]:
    return {
        "a configuration, inventory, playbook, template, certificate or key": _size(textfile.MAX_BYTES),
        "the manifest of a backup": _size(files.MAX_SMALL_FILE_BYTES),
        "`known_hosts`": _size(known_hosts.MAX_BYTES),
        "a saved report": _size(saved.MAX_BYTES),
        "YAML in a file, a variable or `--set`, with its aliases expanded": f"{yaml_document.MAX_VALUES:,} values and "
        f"{yaml_document.MAX_CHARACTERS:,} characters",
        "the manifest of a static Pod, rendered or on a host": f"{_size(pod.MAX_FILE_BYTES)}, {_MAX_NODES:,} values, "
        "no aliases",
        "an API server's encryption configuration": (
            f"{_size(encryption_config.MAX_BYTES)}, {encryption_config.MAX_KEYS:,} keys of all resources together"
        ),
        "etcd's `--config-file` on a host": f"{config_file.MAX_VALUES:,} values",
        "the variables in the command of a unit": f"{unit.MAX_EXPANDED_CHARS:,} characters",
        "YAML in a variable or in `--set`": f"{values.MAX_INLINE_CHARACTERS:,} characters",
        "a number, size or duration": f"{quantities.MAX_CHARACTERS} characters",
        "a path in a variable": f"{_MAX_PATH_LENGTH:,} characters",
        "the passphrase of a CA": _size(MAX_PASSPHRASE),
    }


def _nesting() -> dict[str, str]:
    return {
        "lists and mappings in YAML": "as deep as Python's stack allows: more than 100 levels",
        "lists and mappings in a report": f"{document.MAX_DEPTH} levels",
        "lists and mappings in a setting, or in a variable that is used": f"{_MAX_DEPTH} levels",
        "variables that refer to each other": f"a chain of {_MAX_REFERENCES}",
        "nested groups": f"a chain of {groups.MAX_GROUP_DEPTH}, no cycle",
        "groups from which a host inherits, counted once for each path to them": f"{groups.MAX_PATHS:,}",
        "`import_playbook`": f"{playbook.MAX_IMPORTS} levels",
    }


def _archives() -> dict[str, str]:
    return {
        "a database that is not packed": "none",
        "a packed database": f"{_size(snapshot.MAX_DATABASE_BYTES)}, and {_size(_SPARE_BYTES)} after its last page",
        "a page of a database, with its large values": _size(database.MAX_PAGE_BYTES),
        "what is unpacked into `TMPDIR`": f"{stream.USABLE_PERCENT} % of its free space",
        "a backup in a folder": f"its free space, less {_size(folder.RESERVE_BYTES)}",
        "other files in a tar; a zip inside another file": _size(snapshot.MAX_OTHER_BYTES),
        "files in a folder, or in its archives": f"{containers.MAX_FILES:,}",
        "all headers of a tar": _size(containers.MAX_TAR_HEADER_BYTES),
        "data after the end of a tar": _size(_MAX_PADDING_BYTES),
        "the directory of a zip": _size(_MAX_ZIP_DIRECTORY_BYTES),
        "layers of compression, encryption and archives": f"{snapshot.MAX_LAYERS}",
        "an archive of images": f"{blob.MAX_FILES:,} files, {_size(blob.MAX_HEADER_BYTES)} of headers, "
        f"{_size(archive.MAX_DOCUMENT_BYTES)} for each manifest, {archive.MAX_INDEX_DEPTH} levels of indexes",
    }


def _times() -> dict[str, str]:
    return {
        "sending, copying, flushing or hashing a file": f"{UNTIL_STALLED.seconds:.0f} s without progress",
        "receiving a member's snapshot": "`etcd_snapshot_timeout` without progress, and on average at least "
        f"{rpc.MIN_SNAPSHOT_BYTES_PER_SECOND // 1000} kB/s",
        "sending a snapshot for a test restore": "`etcd_snapshot_timeout` for every 4 MiB",
        "each step of a test restore": "`etcd_snapshot_timeout` and time by size",
        "a started member's first answer": "`etcd_health_timeout` and time by size; both start again while it receives "
        "the leader's database",
        "the promotion of a learner": "`etcd_health_timeout` and time by size",
        "a member's return after its turn in a runbook": "`etcd_start_timeout` and time by size",
        "the copy for an upgrade rehearsal": "`etcd_snapshot_timeout` and `etcd_start_timeout` without progress; below "
        f"{_size(MIN_BYTES_PER_SECOND)}/s, the copy may become unusable",
        "etcd's start on that copy": "`etcd_start_timeout` and time by size",
        "replaying the WAL in `recover`": f"{recovery.START_SECONDS} s and time by size",
        "etcd's restore tool, in `restore` and `recover`": f"{restore_data.TOOL_SECONDS} s and "
        f"{restore_data.TOOL_PASSES} times the time by size",
        "counting the restored keys": f"{restore.COUNT_TIMEOUT_SECONDS:.0f} s and time by size",
        "a member's restart, until `verify` takes it for an outage": "`etcd_start_timeout`, `etcd_health_timeout` and "
        "time by size",
        "a compaction or defragmentation": "`etcd_maintenance_timeout` and time by size",
        "`--purge`": f"{PURGE_DEADLINE_SECONDS:.0f} s and time by size",
    }


def _objects() -> dict[str, str]:
    return {
        "objects of a namespace or a definition": f"{one_source.MAX_OBJECTS:,}",
        "all objects that a run reads": _size(reader.MAX_TOTAL_BYTES),
        "backups that are searched without `--from`": f"the newest {all_sources.MAX_BACKUPS}",
        "nearby deletions that the report lists": f"the first {all_sources.MAX_NEARBY_DELETIONS:,}",
        "deleted objects that are listed": f"the first {listing.MAX_LISTED_OBJECTS:,}",
    }


def _usage() -> dict[str, str]:
    return {
        "resources that are listed": f"the largest {tally.MAX_LISTED_RESOURCES}, with {tally.MAX_LISTED_NAMESPACES} "
        "namespaces each",
        "exact sums": f"{tally.MAX_EXACT_NAMESPACES:,} namespaces and {MAX_PREFIXES:,} prefixes",
        "advice on resources": f"the largest {advice.TOP_RESOURCES}, from {_size(advice.LARGE_BYTES)}",
        "advice on clients": f"from {clients.MANY_LEASES:,} leases or {clients.MANY_WATCHERS:,} watchers",
        "rows of encrypted values": f"{MAX_ROWS} for Secrets, and {MAX_ROWS} for all other resources",
    }


def _diagnosis() -> dict[str, str]:
    return {
        "`--duration`": f"{diagnose.MIN_WATCH_SECONDS} to {diagnose.MAX_WATCH_SECONDS} s",
        "`--since`": f"{diagnose.MAX_LOG_DAYS} days",
        "the time that a host spends on its log": f"{MIN_LOG_SECONDS} to {MAX_LOG_SECONDS} s, by the length of the "
        "period; small requests are skipped after half of it",
        "a log that only the Docker daemon can read": f"the last {MAX_DOCKER_LINES:,} lines",
        "the sample of the clients' writes": f"{watch.MAX_SAMPLED_WRITES:,} writes or {_size(watch.MAX_SAMPLED_BYTES)}",
        "the writes of `--write`": f"{MAX_WRITES} through each member",
    }


def page() -> str:
    """Return the page."""
    return blocks(
        INTRODUCTION,
        "## Size",
        table(HEADER, _sizes().items()),
        MEMORY,
        "## Nesting",
        table(HEADER, _nesting().items()),
        "Ansible reads its inventories itself. It fails at some hundred levels of groups or values, so keep to "
        f"{ask.MAX_NESTING_DEPTH} there.",
        "## Snapshots and archives",
        table(HEADER, _archives().items()),
        "A database has its size in its first page, so one that is too large is refused before it is unpacked.",
        FORMATS,
        "## Time for large databases",
        TIME,
        table(HEADER, _times().items()),
        OTHER_TIME,
        "## undelete",
        table(HEADER, _objects().items()),
        "## usage",
        table(HEADER, _usage().items()),
        USAGE,
        "## diagnose",
        table(HEADER, _diagnosis().items()),
        "A longer log is not refused. The report names the part that was not read.",
        DIAGNOSIS,
    )
