"""What a run has done, or would do, in a few words. It reads fields, and never a step's reason."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.plan.actions import DEFRAGMENTS, Action
from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.step import PROVE_BACKUP, REBOOT, TASK, StepReport, StepStatus

_RELEASE = r"(?<![\d.])3\.\d+\.\d+(?!\.?\d)"
"""A release of etcd in the name of an image or a folder, and not a part of an IP address."""
_RESTORES = (Action.FETCH_BACKUP, Action.RESTORE_DATA, Action.COMPARE_DATA)
_EXCHANGES = (Action.START_RESTORED_MEMBER, Action.KEEP_FORMER_DATA)


class Deed(NamedTuple):
    """A kind of work.

    Attributes:
        verb: as it follows "would".
        past: its past tense.
        one: its object if the count is 1.
        many: its object otherwise, with `{}` for the count.
    """

    verb: str
    past: str
    one: str
    many: str


_Counted = Iterator[tuple[Deed, int]]


def _deed(verb: str, past: str, noun: str = "member", before: str = "", after: str = "") -> Deed:
    return Deed(verb, past, f"{before}1 {noun}{after}", f"{before}{{}} {noun}s{after}")


def _once(verb: str, past: str, thing: str) -> Deed:
    """Return work that is done once in a cluster."""
    return Deed(verb, past, thing, f"{thing} in {{}} clusters")


_BY_HOSTS = {
    (Action.REPLACE_MANIFEST, Action.AWAIT_RESTART, Action.PUT_MANIFEST_BACK): _deed("restart", "restarted"),
    (Action.MOVE_MEMBER,): _deed("move", "moved", after=" to another form of deployment"),
    (Action.ROLL_BACK_MEMBER, Action.MOVE_BACK): _deed("roll back", "rolled back"),
    (Action.READDRESS_MEMBER,): _deed("change", "changed", before="the address of "),
    (*DEFRAGMENTS, Action.FINISH_DEFRAGMENTATION): _deed("defragment", "defragmented"),
    (Action.REPLACE_ETCD_SERVERS, Action.REPLACE_APISERVER): _deed("update", "updated", "API server"),
}
"""Work that is counted by its hosts, by its actions."""
_BY_CLUSTERS = {
    (Action.COMPACT,): _once("compact", "compacted", "the history"),
    (Action.DISARM_NOSPACE,): _once("disarm", "disarmed", "the alarm NOSPACE"),
    (Action.DISARM_ALARM,): _once("disarm", "disarmed", "an alarm"),
    (Action.UPDATE_KUBEADM_CONFIG, Action.UPDATE_KUBEADM_SERVERS, Action.UPDATE_KUBEADM_METRICS): _once(
        "update", "updated", "kubeadm-config"
    ),
}
_ROTATION = {
    Action.ADD_CA: _once("add", "added", "a new CA"),
    Action.SWITCH_SIGNER: _once("switch", "switched", "to the new CA"),
    Action.RETIRE_CA: _once("retire", "retired", "the old CA"),
}


class _Work(NamedTuple):
    """The steps of a cluster that are done, or those that are planned."""

    cluster: ClusterData
    steps: list[StepReport]
    is_alone: bool  # names and IDs are only shown for a single cluster

    def of(self, *actions: str) -> list[StepReport]:
        return [step for step in self.steps if step.action in actions]

    def hosts(self, *actions: str) -> set[str]:
        return {step.host for step in self.of(*actions)}


def deeds(clusters: Sequence[ClusterData]) -> str:
    """Return what was done in these clusters, or would be done after a dry run; empty if no step has a result.

    A step that failed or was skipped never counts, and neither does work that was undone or left half done.
    """
    is_planned = any(step.status is StepStatus.PLANNED for cluster in clusters for step in cluster.plan)
    status = StepStatus.PLANNED if is_planned else StepStatus.DONE
    counts: Counter[Deed] = Counter()
    for cluster in clusters:
        work = _Work(cluster, [step for step in cluster.plan if step.status is status], len(clusters) == 1)
        for deed, count in _counted(work):
            counts[deed] += count
    phrases = [
        f"{deed.verb if is_planned else deed.past} {deed.one if count == 1 else deed.many.format(count)}"
        for deed, count in counts.items()
        if count
    ]
    return f"{'would ' if is_planned and phrases else ''}{', '.join(phrases)}"


def _counted(work: _Work) -> list[tuple[Deed, int]]:
    """Return the work that matters most. A restore includes its certificates, and a change its backup."""
    if any(step.action in (*_RESTORES, *_EXCHANGES, Action.REBUILD_DATA) for step in work.cluster.plan):
        changes = [*_new_data(work), *_tasks(work)]
    else:
        changes = [*_members(work), *_releases(work), *_authority(work), *_certificates(work), *_others(work)]
    changes = [(deed, count) for deed, count in changes if count]
    if changes:
        return [*_backups(work), *changes] if work.of(PROVE_BACKUP) else changes
    return [*_backups(work), *_preparations(work)]


def _new_data(work: _Work) -> _Counted:
    """Yield a restore or a recovery. Its last step keeps the old data: until then, a failure puts that back."""
    cluster = work.cluster
    if cluster.stopped:
        last_steps = [step for step in cluster.plan if step.action == Action.KEEP_FORMER_DATA]
        if not last_steps or last_steps != work.of(Action.KEEP_FORMER_DATA) or work.of(Action.PUT_BACK):
            return
    if sources := work.hosts(Action.REBUILD_DATA):
        source = f" from the data of {min(sources)}" if work.is_alone else ""
        yield Deed("rebuild", "rebuilt", f"the cluster{source}", "{} clusters"), 1
        yield from _members(work)
    elif work.of(*_EXCHANGES) and (cluster.restored_backup or work.of(*_RESTORES)):
        is_named = cluster.restored_backup and work.is_alone
        restored = f"backup {cluster.restored_backup}" if is_named else "the cluster's data"
        yield Deed("restore", "restored", restored, "the data of {} clusters"), 1
    else:
        yield from _members(work)


def _members(work: _Work) -> _Counted:
    started = work.hosts(Action.START_MEMBER)
    created = started & work.hosts(Action.PREPARE_MEMBER)
    joined = work.hosts(Action.PROMOTE_MEMBER)
    left = set()
    learners = set()
    for step in work.steps:
        if step.action == Action.ADD_LEARNER:
            learners.add(step.host)
        elif step.action == Action.REMOVE_MEMBER and step.host not in learners:  # a failed join is no removal
            left.add(step.host)
    yield _deed("create", "created"), len(created)
    yield _deed("start", "started"), len(started - created)
    yield _deed("add", "added"), len(joined - left)
    yield _deed("replace", "replaced"), len(joined & left)
    yield _deed("remove", "removed"), len(left - joined)


def _releases(work: _Work) -> _Counted:
    """Yield each member with a new release. The diff of its manifest or unit has both releases, also in a dry run."""
    running = {member.name: member.version for member in work.cluster.members}
    rolled_back = work.hosts(Action.ROLL_BACK_MEMBER)
    steps = {step.host: step for step in work.of(Action.FINISH_UPGRADE, Action.UPGRADE_MEMBER)}
    for step in (step for host, step in steps.items() if host not in rolled_back):
        old = _release(step.diff, "-")
        new = _release(step.diff, "+") or (running.get(step.host, "") if step.status is StepStatus.DONE else "")
        is_older = bool(old and new) and _numbers(new) < _numbers(old)
        verb = "downgrade" if is_older or work.of(Action.ENABLE_DOWNGRADE) else "upgrade"
        yield _deed(verb, f"{verb}d", after=f" to {new}" if re.fullmatch(_RELEASE, new) else ""), 1


def _release(diff: str, sign: str) -> str:
    """Return the release in the added or the removed lines of a diff; empty unless there is exactly one."""
    lines = (line for line in diff.splitlines() if line.startswith(sign))
    releases = {release for line in lines for release in re.findall(_RELEASE, line)}
    return releases.pop() if len(releases) == 1 else ""


def _numbers(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d{1,9}", release)]


def _authority(work: _Work) -> _Counted:
    authority = work.cluster.authority
    is_retired = any(step.status is StepStatus.DONE for step in work.of(Action.RETIRE_CA))
    if is_retired and authority and authority.phase == "settled" and not work.cluster.stopped:
        yield _once("replace", "replaced", "the CA"), 1
    else:
        yield from ((deed, 1) for action, deed in _ROTATION.items() if work.of(action))


def _certificates(work: _Work) -> _Counted:
    """Yield the certificates that have reached their hosts. Those of a new member are part of creating it."""
    whole_plan = work._replace(steps=work.cluster.plan)
    created = whole_plan.hosts(Action.START_MEMBER) & whole_plan.hosts(Action.PREPARE_MEMBER)
    starting = created | whole_plan.hosts(Action.ADD_LEARNER, Action.START_LEARNER)
    placed = work.hosts(Action.PLACE_FILES) - starting
    for_apiservers = work.hosts(Action.PLACE_APISERVER_FILES) - starting
    members = placed & work.hosts(Action.ISSUE_CERTIFICATE)
    apiservers = for_apiservers & work.hosts(Action.ISSUE_APISERVER)
    client = bool(work.of(Action.ISSUE_CLIENT)) and not starting
    is_first = all(member.deployed is False for member in work.cluster.members)
    verb, past = ("issue", "issued") if is_first else ("renew", "renewed")
    if any(_leaves(work.cluster, host) > 1 + (host in apiservers) for host in members):
        # One step renews those of a host's certificates that are due, and no field counts them.
        yield _deed(verb, past, "host", before="certificates on "), len(members | apiservers)
    else:
        yield _deed(verb, past, "certificate"), len(members) + len(apiservers) + client
    if not members and not apiservers and not any(work.of(*actions) for actions in _BY_HOSTS):
        yield _deed("update", "updated", "host", before="certificate files on "), len(placed | for_apiservers)


def _leaves(cluster: ClusterData, host: str) -> int:
    """Return how many different certificates the files of a host have, apart from CAs."""
    certificates = (certificate for owner, certificate in cluster.owned if owner == host and not certificate.is_ca)
    return len({certificate.serial for certificate in certificates if certificate.place not in {"client", "peer"}})


def _others(work: _Work) -> _Counted:
    yield from ((deed, len(work.hosts(*actions))) for actions, deed in _BY_HOSTS.items())
    yield from ((deed, 1) for actions, deed in _BY_CLUSTERS.items() if work.of(*actions))
    for step in work.of(Action.MAKE_LEADER)[-1:]:
        yield Deed("make", "made", f"{step.host} the leader", f"{step.host} the leader of {{}} clusters"), 1
    yield from _objects(work)
    yield from _tasks(work)


def _objects(work: _Work) -> _Counted:
    """Yield the objects that have come back, also if their step has failed for others."""
    cluster = work.cluster
    states = Counter(row.state for row in cluster.objects or ())
    are_planned = any(step.status is StepStatus.PLANNED for step in work.steps)
    count = states["planned"] if are_planned else states["created"] + states["written"]
    if any(step.action == Action.WRITE_OBJECTS for step in cluster.plan):
        yield Deed("write", "wrote", "1 object to a file", "{} objects to files"), count
    else:
        yield _deed("bring back", "brought back", "object"), count


def _tasks(work: _Work) -> _Counted:
    yield _deed("run", "ran", "task"), len(work.of(TASK))
    yield _deed("reboot", "rebooted", "host"), len(work.hosts(REBOOT))


def _backups(work: _Work) -> _Counted:
    saves = work.of(Action.SAVE_BACKUP)
    backup = work.cluster.backup
    is_saved = any(step.status is StepStatus.DONE for step in saves)
    name = f"backup {backup.id}" if backup and backup.id and is_saved and work.is_alone else "a backup"
    yield Deed("save", "saved", name, "{} backups"), len(saves)
    tested = "it" if saves and work.is_alone else "a backup"
    yield Deed("test-restore", "test-restored", tested, "{} backups"), len(work.of(PROVE_BACKUP))


def _preparations(work: _Work) -> _Counted:
    rehearsed = work.hosts(Action.REHEARSE_UPGRADE)
    yield (
        _deed("rehearse", "rehearsed", before="the upgrade on the data of ", after=" without a restart"),
        len(rehearsed),
    )
