"""Writes the manual steps that change the membership, in the order of `members apply`.

They follow https://etcd.io/docs/v3.5/op-guide/runtime-configuration/.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from nornir_etcd.model.commands import (
    command_line,
    numbered_steps,
    quote_word,
    run_instruction,
    set_data_aside_instruction,
    start_instruction,
    stop_instruction,
)
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.model.own_urls import URL_FLAGS, own_url_flags, peer_urls
from nornir_etcd.model.sibling import joining_urls
from nornir_etcd.model.split import rejoin_instructions
from nornir_etcd.model.state import ClusterState, answers_as_listed, is_healthy, list_disagreement, outsiders
from nornir_etcd.model.uneditable import flag_changes
from nornir_etcd.plan import live
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.instructions.etcdctl import Etcdctl, etcdctl_on_host
from nornir_etcd.plan.member_data import data_to_replace
from nornir_etcd.plan.members.data_directory import MOVE_AWAY
from nornir_etcd.plan.members.differences import MembershipChange, member_differences
from nornir_etcd.plan.members.order import in_safe_order, stages
from nornir_etcd.plan.members.planner import Removal, in_scope
from nornir_etcd.plan.remedies import quorum_remedy

NEW_CLUSTER_FLAGS = ("force-new-cluster", "discovery", "discovery-srv")
"""With one of these flags, etcd does not join the members in --initial-cluster."""


def membership_instructions(desired: DesiredState, state: ClusterState) -> str:
    """Return the manual steps that make the live member list match the inventory."""
    outsider_names = {member.name for member in outsiders(state)}
    if not outsider_names and (disagreement := list_disagreement(state)):
        return str(disagreement)
    if state.member_list is None:
        return f"no quorum answers: {quorum_remedy(state)}"
    entries = live.entries_of(state)
    hosts = [_without_data(host) if host.name in outsider_names else host for host in state.hosts]
    corrupt = data_to_replace(state)
    differences = member_differences(
        hosts, entries, state.cluster_id, corrupt, desired.get(Removal, default=Removal()).remove_joining
    )
    differences = in_scope(state, differences, desired.scope)
    order, stuck = in_safe_order(differences.changes)
    unsafe = [stage.refusal for stage in stages(order, live.margin(entries)) if stage.refusal]
    if refusals := [*differences.refusals, *unsafe]:
        return f"first correct this: {with_move_commands(str(refusals[0]), refusals[0].host, state)}"
    if stuck:
        return f"first give one of {', '.join(change.name for change in stuck)} a peer URL that no member has"
    if not order:
        return "; ".join(differences.notes) or "the members already match the inventory"
    return _instructions_for_changes(order, desired, state)


def with_move_commands(advice: str, host: str, state: ClusterState) -> str:
    """Return the advice with the commands appended, if it says to move another cluster's data away."""
    members = [member for member in state.on([host]) if member.has_data]
    return f"{advice}: {rejoin_instructions(members)}" if members and advice.endswith(MOVE_AWAY) else advice


def replacement_instructions(member: MemberState, desired: DesiredState, state: ClusterState) -> str:
    """Return the manual steps that replace a member known only by its endpoint; empty if they risk the quorum."""
    staying = [other for other in state.by_id.values() if other.name in state.healthy and other.entry != member.entry]
    if member.entry is None or 2 * len(staying) <= len(state.voters) or list_disagreement(state):
        return ""
    etcdctl = etcdctl_on_host(staying[0], desired)
    urls = ",".join(member.entry.spelled_peer_urls)
    listed = {info.name: info.spelled_peer_urls for info in state.listed}
    removal = etcdctl.step("member", "remove", hexadecimal(member.entry.id))
    steps = [
        stop_instruction(member),
        set_data_aside_instruction(member),
        removal,
        _add_step(etcdctl, member.entry.name, urls),
    ]
    return numbered_steps(
        [*steps, edit_instruction(member, _join_flags(listed)), start_instruction(member), _promote_step(etcdctl, urls)]
    )


def edit_instruction(member: MemberState, flags: Mapping[str, str | None]) -> str:
    """Return the step that gives a stopped member these flags; empty if it has them."""
    differing = {name: value for name, value in flags.items() if value is None or member.written_flag(name) != value}
    changes = flag_changes(member, differing).replace(member.paths.definition, member.deploy_mode.stopped_file)
    return changes and f"on {member.name}, {changes}"


def _without_data(member: MemberState) -> MemberState:
    return replace(member, host=replace(member.host, data=DataDirectory("empty")))


def _instructions_for_changes(order: Sequence[MembershipChange], desired: DesiredState, state: ClusterState) -> str:
    hosts = {host.name: host for host in state.hosts}
    serving = [host for host in state.hosts if is_healthy(host.endpoint) and answers_as_listed(host, state.member_list)]
    listed = {info.id: (info.name or hexadecimal(info.id), info.spelled_peer_urls) for info in state.listed}
    joined: dict[str, Sequence[str]] = {}
    joining = [hosts[change.name] for change in order if change.kind == "add"]
    cleared = set()
    steps: list[str] = []
    for change in order:
        member = hosts.get(change.name)
        serving = [host for host in serving if host is not member] or serving
        if not serving:
            return "first make a member of the inventory healthy: see `nornir-etcd verify`"
        etcdctl = etcdctl_on_host(serving[0], desired)
        if member and change.healthy and change.votes and change.purpose != "repair":
            steps.append("wait until `nornir-etcd members status` shows that all other members are healthy")
        if member and member in joining and member.name not in cleared:
            steps += stop_instruction(member), set_data_aside_instruction(member)
            cleared.add(member.name)
        listed.pop(change.id, None)
        if change.kind == "remove":
            steps.append(etcdctl.step("member", "remove", hexadecimal(change.id)))
        if member and change.purpose == "remove":
            steps += stop_instruction(member), set_data_aside_instruction(member)
        elif member and change.kind not in {"remove", "clear"}:
            joined[member.etcd_name] = peer_urls(member)
            steps += _start_steps(change, member, serving[0], etcdctl, {**dict(listed.values()), **joined})
            serving.append(member)
    return numbered_steps(steps)


def _start_steps(
    change: MembershipChange,
    member: MemberState,
    sibling: MemberState,
    etcdctl: Etcdctl,
    listed: Mapping[str, Sequence[str]],
) -> Iterator[str]:
    """Yield the steps for a member that joins, or moves to another address."""
    urls = ",".join(peer_urls(member))
    joins = change.kind in {"add", "resume"}
    flags: dict[str, str | None] = {**_url_flags(member, sibling)}
    if member.lacks_definition:
        yield _install_step(member, sibling)
        flags["data-dir"] = member.paths.data
    if joins:
        flags |= {"name": member.etcd_name, **_join_flags(listed)}
        flags |= {name: None for name in NEW_CLUSTER_FLAGS if name in _flag_names(member)}
    if joins and member.host.lacks(member.paths.data) and member.deploy_mode.can_start:
        yield run_instruction(
            member, command_line("install", "-d", "-m", "700", "-o", member.paths.user, member.paths.data)
        )
    if change.kind == "add":
        yield _add_step(etcdctl, member.etcd_name, urls)
    elif not change.runs:
        yield stop_instruction(member)
    if change.kind == "update":
        yield etcdctl.step("member", "update", hexadecimal(change.id), f"--peer-urls={urls}")
    if not change.runs:
        yield edit_instruction(member, flags)
        yield start_instruction(member)
    if joins:
        yield _promote_step(etcdctl, urls, change.id)


def _flag_names(member: MemberState) -> set[str]:
    return {name for flags in (member.written_flags, member.flags) if isinstance(flags, dict) for name in flags}


def _url_flags(member: MemberState, sibling: MemberState) -> dict[str, str]:
    """Return the flags with a member's URLs: its own if they fit the inventory, otherwise like those of a sibling."""
    model = {name: sibling.flag(name) for name in URL_FLAGS if sibling.flag(name)}
    return own_url_flags(member) or joining_urls(model, member)


def _install_step(member: MemberState, sibling: MemberState) -> str:
    release = sibling.status.version if sibling.status else member.settings.etcd_version
    files = ", ".join(sibling.deploy_mode.parts(sibling.definition or "", sibling.paths.definition))
    step = f"on {member.name}, set up etcd {release} as on {sibling.name} ({files}) without starting it"
    if member.deploy_mode.is_run_by_kubelet:
        step += f", with the manifest at {member.deploy_mode.stopped_file}"
    if sibling.flag("cert-file") or sibling.flag("peer-cert-file"):
        step += f", with certificates for {member.address}"
    return step


def _join_flags(listed: Mapping[str, Sequence[str]]) -> dict[str, str]:
    members = ",".join(f"{name}={url}" for name, urls in sorted(listed.items()) for url in urls)
    return {"initial-cluster": members, "initial-cluster-state": "existing"}


def _add_step(etcdctl: Etcdctl, name: str, urls: str) -> str:
    """Return the manual step that adds a member as a learner, which cannot cost the quorum if it fails to start."""
    return etcdctl.step("member", "add", name, f"--peer-urls={urls}", "--learner")


def _promote_step(etcdctl: Etcdctl, urls: str, member_id: int = 0) -> str:
    """Return the manual step that promotes a learner.

    A new member's ID depends on when it is added. So without `member_id`, the command looks the ID up by peer URL.
    """
    url = urls.partition(",")[0]
    lookup = f"$({etcdctl.command('member', 'list')} | grep -F {quote_word(url + ',')} | cut -d, -f1)"
    id_argument = hexadecimal(member_id) if member_id else lookup
    return f"on {etcdctl.machine}, run `etcdctl member promote {id_argument} {etcdctl.options}` until etcd accepts it"
