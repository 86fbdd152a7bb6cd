"""Keeps the result of a comparison: in the record on the hosts, and as marks on the backups that it casts doubt on."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from shlex import quote

from nornir.core.task import Task

from nornir_etcd.backups.store import backup_store
from nornir_etcd.backups.taint import mark_tainted
from nornir_etcd.engine.situation import Situation
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.divergence import Divergence, recorded_divergence
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import DIVERGENCE_FOLDER
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.sides import new_record
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown

_SCRIPT_SECONDS = 30.0


def keep_divergence(situation: Situation) -> Situation:
    """Store what an observation has found about different data. Return the situation with notes on what has failed.

    A healthy cluster that has never had different data has no record, and nothing is written.
    """
    state = situation.state
    record = new_record(state, datetime.now(tz=UTC))
    if record is None or situation.run.dry_run or not state.cluster.declared:
        return situation
    is_new = record != recorded_divergence(state)
    readable = [host for host in state.members if host.host.error is None]
    outdated = [host for host in readable if _lacks(host, record)]
    failures = _write_record(situation, outdated, record)
    notes = list(_mark_backups(situation, record)) if is_new and record.others else []
    if is_new and len(failures) == len(outdated):
        reason = next((failure.reason for failure in failures), "no host was read")
        notes.append(f"{state.name}: other commands will not know the result of this comparison: {reason}")
    return replace(situation, notes=tuple(dict.fromkeys((*situation.notes, *notes))))


def _lacks(member: MemberState, record: Divergence) -> bool:
    """Whether a host needs the record. One that ends a difference only has to replace an earlier record."""
    text = member.host.texts.get(member.paths.divergence)
    return text != record.text and (text is not None or bool(record.others))


def _write_record(situation: Situation, members: list[MemberState], record: Divergence) -> list[Unknown]:
    """Write the record to hosts, and return the failures. Each run stages its own file, since it may hold no lock."""

    def write_divergence(task: Task) -> Maybe[object]:
        path = quote(situation.state.member(task.host.name).paths.divergence)
        script = (
            f"umask 022 && mkdir -p {DIVERGENCE_FOLDER} && cat >{path}.$$ && sync {path}.$$ && mv -f {path}.$$ {path}"
            f" && sync {DIVERGENCE_FOLDER} || {{ rm -f {path}.$$; exit 1; }}"
        )
        run = partial(run_script, task.host, task.nornir.config, deadline=_SCRIPT_SECONDS, purpose=f"write {path}")
        return read_or_unknown(lambda: run(script, payload=record.text.encode()))

    results = run_on_hosts(situation.nr, write_divergence, hosts=[member.name for member in members])
    return [result for result in results.values() if isinstance(result, Unknown)]


def _mark_backups(situation: Situation, record: Divergence) -> Iterator[str]:
    name = situation.cluster.name
    try:
        marked = mark_tainted(backup_store(situation.cluster.members[0].settings), name, record)
    except BackupError as error:
        yield f"{name}: the backups that may have wrong data were not marked: {error}"
    else:
        if marked:
            yield f"{name}: marked the backups that may have wrong data: {', '.join(backup.id for backup in marked)}"
