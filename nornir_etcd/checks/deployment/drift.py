"""Checks for drift from what `deploy` writes: the definition, flags, file modes and the folder of static Pods."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from nornir_etcd.checks.hosts import kubelet
from nornir_etcd.checks.kinds import HOST, Check, Checks, ClusterState, Finding, MemberState, declared, managed
from nornir_etcd.checks.members.membership import MEMBERS
from nornir_etcd.etcd.flags import is_on
from nornir_etcd.etcd.numbers import QUOTA, number_in
from nornir_etcd.model.definition import image_of, trusted_ca
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.in_place import FLAGS
from nornir_etcd.model.observation import FileState
from nornir_etcd.model.paths import CERTIFICATE_MODE, DIRECTORY_MODE
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.plan.deployment.diffs import definition_diffs
from nornir_etcd.plan.deployment.releases import remedy_for
from nornir_etcd.plan.deployment.stopped import DEPLOY
from nornir_etcd.plan.member_changes import change_to
from nornir_etcd.plan.members.data_directory import data_refusals
from nornir_etcd.plan.start.serving import REQUEST_LIMIT, TRANSACTION_LIMIT, serving_faults
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.checks.facts import ClusterFacts

EQUAL_FLAGS = {
    "auth-token": "simple",
    "auto-compaction-mode": "periodic",
    "auto-compaction-retention": "0",
    "client-cert-auth": "false",
    "election-timeout": "1000",
    "heartbeat-interval": "100",
    "initial-cluster-token": "etcd-cluster",
    "max-request-bytes": "1572864",
    "max-txn-ops": "128",
    "peer-client-cert-auth": "false",
    "pre-vote": "true",
    "quota-backend-bytes": "0",
    "snapshot-count": "",
    "strict-reconfig-check": "true",
    "tls-min-version": "",
    "watch-progress-notify-interval": "",
}
"""Flags that must be the same on all members, with etcd's default (empty if it differs between releases). Heartbeat and
election: https://etcd.io/docs/v3.5/tuning/; token: https://etcd.io/docs/v3.5/op-guide/clustering/. Some limit which
changes are applied, and all members must apply the same changes. The others affect safety and security, where the
weakest member decides."""

GATES_BY_FLAG = {
    "experimental-compact-hash-check-enabled": "CompactHashCheck",
    "experimental-initial-corrupt-check": "InitialCorruptCheck",
}
"""Flags that became feature gates in 3.6."""

BACKUP_NAME_PATTERN = (
    r"(?i)~$|[.](?:bak|backup|copy|disabled|dpkg-(?:dist|new|old)|off|old|orig|rej|rpm(?:new|orig|save)|save|sw[a-p]|tmp)"
    r"(?:[.~-]?\d+)?$|[._~-]\d{6,14}$"
)
"""Typical names of copies from editors, package managers and people: a suffix, or a date at the end."""

EVERY_FILE = "the kubelet runs every file there, whatever its name (k8s#129364, kubeadm#2823)"
MAX_SHOWN_CHARACTERS = 100
"""Maximum characters of a line in a message. The diff in the evidence is complete."""

ROOT = "0:0"
"""Owner and group of all etcd files on a host."""

check = Checks()


def has_comparable_definition(facts: ClusterFacts, member: str) -> bool:
    """Only members that this program manages, or whose manifest, unit or configuration file it can edit."""
    return managed(facts, member) or (declared(facts, member) and facts.state.member(member).definition is not None)


@check.member("manifest.drift", HOST, "critical", only=has_comparable_definition, needs=Fact.IMAGES | Fact.BOOT)
def _check_manifest(check: Check, member: MemberState) -> Finding:
    """Is the manifest on the host the one that deploy would write?

    For a service, this is its unit or configuration file. A difference that deploy would not change does not count.

    Severity: critical if the manifest or unit is missing; warning if it differs, or if the service was not restarted
    since it changed.

    Cause: The inventory has changed since the last deployment, or the file was edited on the host.

    Remedy: Run `nornir-etcd deploy --dry-run` to see the difference. Run `nornir-etcd deploy` to apply the inventory,
    or copy the change into the inventory to keep it. If the hosts were last changed from a commit that your copy lacks,
    run `git pull` first.
    """
    if check.require(_definition_on_host(member)) is None:
        return check.critical(*_explain_missing_definition(member, check.state))
    if fault := check.facts.uneditable.get(member.name):
        return check.warning(fault.reason, fault.remedy)
    if member.name not in check.facts.definitions:
        return check.unknown("the manifest that deploy would write was not rendered")
    path = member.paths.definition
    check = check.showing(path=path)
    diff = definition_diffs(check.state, check.facts.definitions, frozenset({member.name})).get(member.name)
    if not diff:
        if member.is_overdue and member.awaits_start:
            return check.warning("the service was not restarted since its unit was changed", DEPLOY)
        return check.ok("deploy would not change the manifest")
    origin = "is"
    remedy = remedy_for(member, check.state)
    if remedy == DEPLOY:  # Otherwise the release differs, and the remedy already says what to put into the inventory.
        remedy += ", or copy the change to the inventory"
    if is_deployed_by_role(member):
        origin = "comes from the Ansible role and is"
        remedy = "run `nornir-etcd deploy --dry-run`, which shows what changes, and then `nornir-etcd deploy`"
    change = change_to(check.facts.definitions[member.name], member, check.state)
    for _, fault in serving_faults([change] if change.flags else [], check.state, check.facts.client):
        remedy = f"{fault.remedy}; until then, deploy refuses, because {fault.problem}"
    return check.warning(f"{path} {origin} not what deploy would write: {_diff_summary(diff)}", remedy, diff=diff)


def _explain_missing_definition(member: MemberState, state: ClusterState) -> tuple[str, str]:
    """Return the message and the remedy for a host that lacks its member's definition."""
    remedy = DEPLOY
    if state.member_list is not None and member.entry is None:
        remedy = MEMBERS
    elif fault := next(data_refusals(member, state), None):
        remedy = fault.remedy
    return "there is no manifest on the host", remedy


def _definition_on_host(member: MemberState) -> Maybe[str | None]:
    """Return the member's definition (manifest or unit) on the host, or None if there is none."""
    if member.host.error is not None:
        return member.host.error
    if member.definition is None and not member.lacks_definition:
        return Unknown(f"{member.paths.definition} could not be read")
    return member.definition


def _diff_summary(diff: str) -> str:
    """Summarise a diff as the number of changed lines, and quote the line if there is only one."""
    lines = diff.splitlines()[2:]  # Skip the diff's header.
    present, expected = ([line[1:].strip() for line in lines if line.startswith(sign)] for sign in "-+")
    count = max(len(present), len(expected))
    if not count:
        return "line endings differ"
    if len(present) == len(expected) == 1 and present != expected:
        return (
            f"1 line differs: expected {expected[0][:MAX_SHOWN_CHARACTERS]}, found {present[0][:MAX_SHOWN_CHARACTERS]}"
        )
    return f"{count} {'line differs' if count == 1 else 'lines differ'}"


@check.cluster("flags.unequal", HOST, "warning", rule="https://etcd.io/docs/v3.5/tuning/")
def _check_flags(check: Check) -> Finding:
    """Do the members have the same values for the flags that all members must share?

    Cause: A flag was changed on only some hosts, is set for a host instead of its group, or an upgrade is unfinished.

    Remedy: Set the flag once, in the members' group, and run `nornir-etcd deploy`. If the members run different
    releases, finish `nornir-etcd upgrade` first.
    """
    flags_by_member = {member.name: _shared_flags(member) for member in check.state.members}
    readable = {name: flags for name, flags in flags_by_member.items() if not isinstance(flags, Unknown)}
    if unequal := _differing_flags(readable):
        if not check.state.cluster.declared:
            remedy = "make them the same in the members' manifests, one member at a time"
        elif len({image_of(member.definition or "") for member in check.state.on(readable)}) > 1:
            remedy = "run `nornir-etcd upgrade` first: the flags differ between releases"
        else:
            settings = " and ".join(_usual_setting(name, readable) for name in unequal)
            remedy = f"set {settings} in the inventory, for the members' group only, and run `nornir-etcd deploy`"
        differences = "; ".join(f"{name}: {values}" for name, values in unequal.items())
        return check.warning(f"flags that all members must share differ: {differences}", remedy, **unequal)
    if unread := {name: flags.reason for name, flags in flags_by_member.items() if isinstance(flags, Unknown)}:
        reasons = "; ".join(dict.fromkeys(unread.values()))
        return check.unknown(f"the flags of {', '.join(unread)} are not known: {reasons}")
    return check.ok("the flags that all members must share are the same on all")


def _usual_setting(flag: str, flags: Mapping[str, Mapping[str, str]]) -> str:
    """Return the variable of a flag, with the value that most members have. Of a limit, it is the highest value."""
    ((value, _),) = Counter(values[flag] for values in flags.values() if flag in values).most_common(1)
    if flag in {QUOTA, REQUEST_LIMIT, TRANSACTION_LIMIT}:  # A lower one may not fit the data or the clients.
        limits = [limit for values in flags.values() if not isinstance(limit := number_in(values, flag), Unknown)]
        value = str(max(limits, default=value))
    variable = next((name for name, its_flag in FLAGS.items() if its_flag == flag), "")
    return f"{variable} to {value}" if variable else f"the flag for {flag} to {value} in etcd_extra_args"


def _shared_flags(member: MemberState) -> Maybe[dict[str, str]]:
    """Return the flags that must be the same on all members, by their names in the newest release."""
    flags = member.flags
    if isinstance(flags, Unknown):
        return Unknown("there is no manifest on the host") if member.lacks_definition else flags
    renamed = {GATES_BY_FLAG.get(name, name.removeprefix("experimental-")): value for name, value in flags.items()}
    defaults = EQUAL_FLAGS | dict.fromkeys(GATES_BY_FLAG.values(), "false")
    shared = {name: renamed.get(name, default) for name, default in defaults.items()}
    switches = [name for name, default in defaults.items() if default in {"true", "false"}]
    shared |= {name: str(is_on(shared, name)).lower() for name in switches}
    gates = (gate.partition("=") for gate in flags.get("feature-gates", "").split(",") if gate)
    return shared | {name: value for name, _, value in gates}


def _differing_flags(flags: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """Return the flags that differ, each with its values and the members that have them.

    Args:
        flags: values by flag, by member.
    """
    unequal: dict[str, str] = {}
    for name in dict.fromkeys(name for values in flags.values() for name in values):
        members: dict[str, list[str]] = defaultdict(list)
        for member, values in flags.items():
            members[values.get(name, "")].append(member)
        if len(members) > 1:
            unequal[name] = ", ".join(f"{value or 'not set'} on {', '.join(on)}" for value, on in members.items())
    return unequal


@check.member("file.mode", HOST, "critical")
def _check_modes(check: Check, member: MemberState) -> Finding:
    """Are etcd's keys, data and manifest closed to other users, and its other files read-only for them?

    An open mode does not count if a folder above the file keeps other users out. They may list the folders.

    Severity: critical if other users have access to a private key; otherwise warning.

    Cause: A file was copied, restored or edited by hand, and got another mode or owner.

    Remedy: Run the `chmod` and `chown` commands in the finding. If other people could read a key, replace it.
    """
    host = member.host
    paths = member.paths
    check.require(host.error)
    modes = {
        **paths.modes,
        paths.ca: CERTIFICATE_MODE,
        **dict.fromkeys(paths.deploy_mode.folders, DIRECTORY_MODE),
        **({paths.definition: paths.definition_mode} if paths.definition else {}),
        paths.data: DIRECTORY_MODE,
        paths.guard: DIRECTORY_MODE,
    }
    # Our Pod runs etcd as root, which can read data of any owner (DAC_OVERRIDE). Another tool's etcd may run as a
    # different user, who would lose access if root owned its files.
    owners: dict[str, str] = {}
    if trusted_ca(host.texts.get(paths.definition, "")):
        etcd_paths = (paths.data, paths.guard) if paths.user == "root" else (*paths.modes, paths.data, paths.guard)
        owners = dict.fromkeys(modes, ROOT) | dict.fromkeys(etcd_paths, "" if paths.user == "root" else host.etcd_uid)
    listable_folders = {paths.etcd, paths.manifests, paths.data}
    present = {path: host.files[path] for path in modes if host.has(path)}
    faults = {
        path: list(_permission_faults(state, modes[path], owners.get(path, ""), is_listed=path in listable_folders))
        for path, state in present.items()
    }
    if wrong := {path: " and ".join(fault for fault, _ in pairs) for path, pairs in faults.items() if pairs}:
        commands = [f"{command} {path}" for path, pairs in faults.items() for _, command in pairs]
        remedy = f"on {member.name}, run `{'; '.join(commands)}`"
        report = check.warning
        if any(path in wrong and present[path].open_bits for path in paths.keys):
            report = check.critical
            reissue = f"run `nornir-etcd certs renew --force --hosts {member.name}`"
            replace = reissue if check.state.cluster.managed else "have a new certificate and key issued"
            remedy = f"{remedy}; if other people had access to the host, {replace}"
        return report("; ".join(f"{path} has {fault}" for path, fault in wrong.items()), remedy, **wrong)
    if unread := [path for path in modes if path not in host.files or _is_dangling(host.files[path])]:
        return check.unknown(f"could not be read: {', '.join(unread)}")
    if not present:
        return check.unknown("none of the files exists: nothing is deployed")
    check = check.showing(**{path: f"{state.mode:04o}" for path, state in present.items()})
    return check.ok("nobody else can read or change the files that exist")


def _permission_faults(state: FileState, mode: int, owner: str, *, is_listed: bool) -> Iterator[tuple[str, str]]:
    """Yield problems with a file's mode and owner, each with the command that fixes it.

    Args:
        state: the file's state.
        mode: the expected mode.
        owner: who must own it, as UID or UID:GID; empty if that does not matter.
        is_listed: whether it is a folder that others may list.
    """
    if _is_dangling(state):
        return
    if state.open_bits & ~mode & (0o022 if is_listed else 0o077):
        yield f"mode {state.mode:04o}, expected {mode:04o}", f"chmod {mode:04o}"
    if owner and not f"{state.owner}:".startswith(f"{owner}:"):
        yield f"owner {state.owner}, expected {owner}", f"chown {owner}"


def _is_dangling(state: FileState) -> bool:
    """Return whether a path is a broken link, which has no mode or owner to check."""
    return state.kind == "link" and not state.owner


@check.member("manifests.leftover", HOST, "critical", rule=EVERY_FILE, needs=Fact.KUBELET)
def _check_leftover(check: Check, member: MemberState) -> Finding:
    """Is the folder of static Pods free of backups and of a second etcd?

    Severity: critical if another file defines a Pod or container named etcd; warning if a file is named like a backup.

    Cause: An editor, a package manager or an operator has left a copy of a manifest in the folder. The kubelet runs
    every file there, unless its name begins with a dot.

    Remedy: Find out which file the running Pod comes from, and move the others out of the folder.
    """
    return kubelet.evaluate_manifest_folder(check, member, BACKUP_NAME_PATTERN)
