"""Saves a member's URLs on its host before its definition or its entry in the member list is removed.

A member may have several URLs, but the inventory has only one, and runs keep no journal. So the URLs are saved as the
member's previous definition. A later step, or the run after an interruption, reads them there: see
`model.own_urls.own_url_flags`.
"""

from nornir.core.task import Task

from nornir_etcd.apply.deployment.write import archived_definition_path
from nornir_etcd.apply.task_host import write_to_host
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_definitions import joining_definition
from nornir_etcd.model.own_urls import has_only_listed_urls, peer_urls_in
from nornir_etcd.model.paths import MANIFEST_MODE
from nornir_etcd.model.state import ClusterState
from nornir_etcd.ssh.push import WriteFile


def keep_urls(task: Task, member: MemberState, *, always: bool) -> None:
    """Save a member's current definition as its previous one: `always`, or else if their peer URLs differ."""
    text = member.definition
    if text is not None and (always or peer_urls_in(text, member) != peer_urls_in(member.previous_definition, member)):
        _save_previous_definition(task, member, text)


def keep_listed_urls(task: Task, state: ClusterState) -> None:
    """Save a definition with a wiped member's URLs on its host, before the member list loses their only record."""
    member = state.member(task.host.name)
    if has_only_listed_urls(member) and (text := joining_definition(member, state.members, None)):
        _save_previous_definition(task, member, text)


def _save_previous_definition(task: Task, member: MemberState, text: str) -> None:
    if task.is_dry_run():
        return
    texts = {archived_definition_path(member.paths): member.previous_definition, member.paths.former: text}
    write_to_host(task, [WriteFile(path, kept.encode(), MANIFEST_MODE) for path, kept in texts.items() if kept])
