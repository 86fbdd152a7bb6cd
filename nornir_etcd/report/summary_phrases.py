"""Sums up what a run has done or would do, in phrases such as "restarted 3 members".

The phrases are made from the fields of the report, and never from the wording of a step's reason.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.plan.actions import DEFRAGMENTS, Action
from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.step import REBOOT, TASK, TEST_RESTORE_ACTION, StepReport, StepStatus

_RELEASE = r"(?<![\d.])3\.\d+\.\d+(?!\.?\d)"
"""The pattern for an etcd release in the name of an image or a folder. It does not match inside an IP address."""
_RESTORES = (Action.FETCH_BACKUP, Action.RESTORE_DATA, Action.COMPARE_DATA)
_EXCHANGES = (Action.START_RESTORED_MEMBER, Action.KEEP_FORMER_DATA)


class SummaryPhrase(NamedTuple):
    """The words for one kind of work, from which "restarted 3 members" or "would restart 1 member" is made.

    Attributes:
        verb: the verb as it follows "would".
        past: the past tense of the verb.
        one: the verb's object if the count is 1.
        many: the verb's object for other counts, with `{}` for the count.
    """

    verb: str
    past: str
    one: str
    many: str


_CountedPhrases = Iterator[tuple[SummaryPhrase, int]]


def _phrase(verb: str, past: str, noun: str = "member", before: str = "", after: str = "") -> SummaryPhrase:
    return SummaryPhrase(verb, past, f"{before}1 {noun}{after}", f"{before}{{}} {noun}s{after}")


def _cluster_phrase(verb: str, past: str, thing: str) -> SummaryPhrase:
    """Return the phrase for work that is done once in a cluster, so that the phrase counts clusters."""
    return SummaryPhrase(verb, past, thing, f"{thing} in {{}} clusters")


_BY_HOSTS = {
    (Action.REPLACE_MANIFEST, Action.RESTART_MEMBER, Action.AWAIT_RESTART, Action.PUT_MANIFEST_BACK): _phrase(
        "restart", "restarted"
    ),
    (Action.RESTART_APISERVER,): _phrase("restart", "restarted", "API server"),
    (Action.MOVE_MEMBER,): _phrase("move", "moved", after=" to another form of deployment"),
    (Action.ROLL_BACK_MEMBER, Action.MOVE_BACK): _phrase("roll back", "rolled back"),
    (Action.READDRESS_MEMBER,): _phrase("change", "changed", before="the address of "),
    (*DEFRAGMENTS, Action.FINISH_DEFRAGMENTATION): _phrase("defragment", "defragmented"),
    (Action.REPLACE_ETCD_SERVERS, Action.REPLACE_APISERVER): _phrase("update", "updated", "API server"),
}
"""The phrases that count hosts, by the actions that they describe."""
_BY_CLUSTERS = {
    (Action.RETIRE_MEMBER,): SummaryPhrase("retire", "retired", "the cluster", "{} clusters"),
    (Action.EXPORT_CAS,): _cluster_phrase("share", "shared", "the CAs"),
    (Action.IMPORT_CAS,): _cluster_phrase("import", "imported", "the shared CAs"),
    (Action.RESTORE_CAS,): _cluster_phrase("fetch", "fetched", "the CAs from a backup"),
    (Action.FETCH_CAS,): _cluster_phrase("fetch", "fetched", "the hosts' CAs"),
    (Action.COMPACT,): _cluster_phrase("compact", "compacted", "the history"),
    (Action.DISARM_NOSPACE,): _cluster_phrase("disarm", "disarmed", "the alarm NOSPACE"),
    (Action.DISARM_ALARM,): _cluster_phrase("disarm", "disarmed", "an alarm"),
    (Action.UPDATE_KUBEADM_CONFIG, Action.UPDATE_KUBEADM_SERVERS, Action.UPDATE_KUBEADM_METRICS): _cluster_phrase(
        "update", "updated", "kubeadm-config"
    ),
}
_ROTATION = {
    Action.RENEW_CA: _cluster_phrase("renew", "renewed", "the CA"),
    Action.ADD_CA: _cluster_phrase("add", "added", "a new CA"),
    Action.SWITCH_SIGNER: _cluster_phrase("switch", "switched", "to the new CA"),
    Action.RETIRE_CA: _cluster_phrase("retire", "retired", "the old CA"),
}


class _ClusterSteps(NamedTuple):
    """The steps of one cluster to sum up: its finished steps, or its planned steps after a dry run."""

    cluster: ClusterData
    steps: list[StepReport]
    is_alone: bool  # This is True if no other cluster is summed up. Only then are names and IDs shown.

    def steps_with(self, *actions: str) -> list[StepReport]:
        return [step for step in self.steps if step.action in actions]

    def has_all(self, *actions: str) -> bool:
        """Whether the plan has steps with these actions, and all of them count."""
        planned = [step for step in self.cluster.plan if step.action in actions]
        return bool(planned) and planned == self.steps_with(*actions)

    def hosts(self, *actions: str) -> set[str]:
        return {step.host for step in self.steps_with(*actions)}


def work_summary(clusters: Sequence[ClusterData]) -> str:
    """Return a line that says what was done in these clusters, or what a dry run would do; empty if no phrase fits.

    A step that failed or was skipped never counts, and neither does work that was undone or left half done.
    """
    is_planned = any(step.status is StepStatus.PLANNED for cluster in clusters for step in cluster.plan)
    status = StepStatus.PLANNED if is_planned else StepStatus.DONE
    counts: Counter[SummaryPhrase] = Counter()
    for cluster in clusters:
        work = _ClusterSteps(cluster, [step for step in cluster.plan if step.status is status], len(clusters) == 1)
        for phrase, count in _main_phrases(work):
            counts[phrase] += count
    phrases = [
        f"{phrase.verb if is_planned else phrase.past} {phrase.one if count == 1 else phrase.many.format(count)}"
        for phrase, count in counts.items()
        if count
    ]
    return f"{'would ' if is_planned and phrases else ''}{', '.join(phrases)}"


def _main_phrases(work: _ClusterSteps) -> list[tuple[SummaryPhrase, int]]:
    """Return the phrases for the main work in a cluster, each with its count.

    Supporting work is not mentioned, such as the certificates of a restore, or the backup before a change.
    """
    if any(step.action in (*_RESTORES, *_EXCHANGES, Action.REBUILD_DATA) for step in work.cluster.plan):
        changes = [*_restore_phrases(work), *_task_phrases(work)]
    elif work.steps_with(Action.RETIRE_MEMBER):  # A continued retirement has first started the members again.
        changes = list(_other_phrases(work))
    elif work.steps_with(Action.RETURN_DATA, Action.PUT_BACK) and not work.cluster.stopped:
        changes = [(_cluster_phrase("return", "returned", "to the data from before the restore"), 1)]
    else:
        changes = [
            *_membership_phrases(work),
            *_upgrade_phrases(work),
            *_ca_phrases(work),
            *_certificate_phrases(work),
            *_other_phrases(work),
        ]
    changes = [(phrase, count) for phrase, count in changes if count]
    if changes:
        return [*_backup_phrases(work), *changes] if work.steps_with(TEST_RESTORE_ACTION) else changes
    return [*_backup_phrases(work), *_rehearsal_phrases(work)]


def _restore_phrases(work: _ClusterSteps) -> _CountedPhrases:
    """Yield the phrases for a restore or a recovery.

    A stopped run only counts if it has finished the last step, which keeps the previous data. A failure before that
    step puts the previous data back.
    """
    cluster = work.cluster
    if cluster.stopped:
        last_steps = [step for step in cluster.plan if step.action == Action.KEEP_FORMER_DATA]
        if not last_steps or last_steps != work.steps_with(Action.KEEP_FORMER_DATA) or work.steps_with(Action.PUT_BACK):
            return
    if sources := work.hosts(Action.REBUILD_DATA):
        source = f" from the data of {min(sources)}" if work.is_alone else ""
        yield SummaryPhrase("rebuild", "rebuilt", f"the cluster{source}", "{} clusters"), 1
        yield from _membership_phrases(work)
    elif work.steps_with(*_EXCHANGES) and (cluster.restored_backup or work.steps_with(*_RESTORES)):
        is_named = cluster.restored_backup and work.is_alone
        restored = f"backup {cluster.restored_backup}" if is_named else "the cluster's data"
        yield SummaryPhrase("restore", "restored", restored, "the data of {} clusters"), 1
    else:
        yield from _membership_phrases(work)


def _membership_phrases(work: _ClusterSteps) -> _CountedPhrases:
    started = work.hosts(Action.START_MEMBER)
    created = started & work.hosts(Action.PREPARE_MEMBER)
    joined = work.hosts(Action.PROMOTE_MEMBER)
    left = set()
    learners = set()
    for step in work.steps:
        if step.action == Action.ADD_LEARNER:
            learners.add(step.host)
        # Removing a learner that this run has added is a failed join, and does not count as a removal.
        elif step.action == Action.REMOVE_MEMBER and step.host not in learners:
            left.add(step.host)
    yield _phrase("create", "created"), len(created)
    yield _phrase("start", "started"), len(started - created)
    yield _phrase("add", "added"), len(joined - left)
    yield _phrase("replace", "replaced"), len(joined & left)
    yield _phrase("remove", "removed"), len(left - joined)


def _upgrade_phrases(work: _ClusterSteps) -> _CountedPhrases:
    """Yield a phrase for each upgraded or downgraded member.

    Both releases are read from the diff of its manifest or unit, which a dry run has too.
    """
    running = {member.name: member.version for member in work.cluster.members}
    rolled_back = work.hosts(Action.ROLL_BACK_MEMBER)
    steps = {step.host: step for step in work.steps_with(Action.FINISH_UPGRADE, Action.UPGRADE_MEMBER)}
    for step in (step for host, step in steps.items() if host not in rolled_back):
        old = _release_in_diff(step.diff, "-")
        new = _release_in_diff(step.diff, "+") or (running.get(step.host, "") if step.status is StepStatus.DONE else "")
        is_older = bool(old and new) and _numbers(new) < _numbers(old)
        verb = "downgrade" if is_older or work.steps_with(Action.ENABLE_DOWNGRADE) else "upgrade"
        yield _phrase(verb, f"{verb}d", after=f" to {new}" if re.fullmatch(_RELEASE, new) else ""), 1


def _release_in_diff(diff: str, sign: str) -> str:
    """Return the release in the added or the removed lines of a diff; empty unless there is exactly one."""
    lines = (line for line in diff.splitlines() if line.startswith(sign))
    releases = {release for line in lines for release in re.findall(_RELEASE, line)}
    return releases.pop() if len(releases) == 1 else ""


def _numbers(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d{1,9}", release)]


def _ca_phrases(work: _ClusterSteps) -> _CountedPhrases:
    authority = work.cluster.authority
    is_retired = any(step.status is StepStatus.DONE for step in work.steps_with(Action.RETIRE_CA))
    if is_retired and authority and authority.phase == "settled" and not work.cluster.stopped:
        yield _cluster_phrase("replace", "replaced", "the CA"), 1
    else:
        yield from ((phrase, 1) for action, phrase in _ROTATION.items() if work.steps_with(action))


def _certificate_phrases(work: _ClusterSteps) -> _CountedPhrases:
    """Yield the phrases for certificates that were installed. A new member's certificates are not mentioned."""
    whole_plan = work._replace(steps=work.cluster.plan)
    created = whole_plan.hosts(Action.START_MEMBER) & whole_plan.hosts(Action.PREPARE_MEMBER)
    starting = created | whole_plan.hosts(Action.ADD_LEARNER, Action.START_LEARNER)
    placed = work.hosts(Action.PLACE_FILES) - starting
    for_apiservers = work.hosts(Action.PLACE_APISERVER_FILES) - starting
    members = placed & work.hosts(Action.ISSUE_CERTIFICATE)
    apiservers = for_apiservers & work.hosts(Action.ISSUE_APISERVER)
    client = bool(work.steps_with(Action.ISSUE_CLIENT)) and not starting
    is_first = all(member.deployed is False for member in work.cluster.members)
    verb, past = ("issue", "issued") if is_first else ("renew", "renewed")
    if any(_leaf_certificate_count(work.cluster, host) > 1 + (host in apiservers) for host in members):
        # One step renews all certificates of a host that are due, and no field has their number. So count hosts.
        yield _phrase(verb, past, "host", before="certificates on "), len(members | apiservers)
    else:
        yield _phrase(verb, past, "certificate"), len(members) + len(apiservers) + client
    if not members and not apiservers and not any(work.steps_with(*actions) for actions in _BY_HOSTS):
        yield _phrase("update", "updated", "host", before="certificate files on "), len(placed | for_apiservers)


def _leaf_certificate_count(cluster: ClusterData, host: str) -> int:
    """Return how many different certificates the files of a host have, apart from CAs."""
    certificates = (certificate for owner, certificate in cluster.owned if owner == host and not certificate.is_ca)
    return len({certificate.serial for certificate in certificates if certificate.place not in {"client", "peer"}})


def _other_phrases(work: _ClusterSteps) -> _CountedPhrases:
    yield from ((phrase, len(work.hosts(*actions))) for actions, phrase in _BY_HOSTS.items())
    yield from ((phrase, 1) for actions, phrase in _BY_CLUSTERS.items() if work.has_all(*actions))
    for step in work.steps_with(Action.MAKE_LEADER)[-1:]:
        yield SummaryPhrase("make", "made", f"{step.host} the leader", f"{step.host} the leader of {{}} clusters"), 1
    yield from _object_phrases(work)
    yield from _task_phrases(work)


def _object_phrases(work: _ClusterSteps) -> _CountedPhrases:
    """Yield the phrase for the objects of `undelete`. They count even if their step has failed for other objects."""
    cluster = work.cluster
    states = Counter(row.state for row in cluster.objects or ())
    are_planned = any(step.status is StepStatus.PLANNED for step in work.steps)
    count = states["planned"] if are_planned else states["created"] + states["written"]
    if any(step.action == Action.WRITE_OBJECTS for step in cluster.plan):
        yield SummaryPhrase("write", "wrote", "1 object to a file", "{} objects to files"), count
    else:
        yield _phrase("bring back", "brought back", "object"), count


def _task_phrases(work: _ClusterSteps) -> _CountedPhrases:
    yield _phrase("run", "ran", "task"), len(work.steps_with(TASK))
    yield _phrase("reboot", "rebooted", "host"), len(work.hosts(REBOOT))


def _backup_phrases(work: _ClusterSteps) -> _CountedPhrases:
    saves = work.steps_with(Action.SAVE_BACKUP)
    backup = work.cluster.backup
    is_saved = any(step.status is StepStatus.DONE for step in saves)
    name = f"backup {backup.id}" if backup and backup.id and is_saved and work.is_alone else "a backup"
    yield SummaryPhrase("save", "saved", name, "{} backups"), len(saves)
    tested = "it" if saves and work.is_alone else "a backup"
    yield (
        SummaryPhrase("test-restore", "test-restored", tested, "{} backups"),
        len(work.steps_with(TEST_RESTORE_ACTION)),
    )


def _rehearsal_phrases(work: _ClusterSteps) -> _CountedPhrases:
    rehearsed = work.hosts(Action.REHEARSE_UPGRADE)
    yield (
        _phrase("rehearse", "rehearsed", before="the upgrade on the data of ", after=" without a restart"),
        len(rehearsed),
    )
