"""Keeps the URLs of a member on its host, as its former text, before what shows them is taken away.

The inventory has only one of them, and there is no journal. So a later step, or the run after an interruption, finds
them there: see `model.own_urls.own_flags`.
"""

from nornir.core.task import Task

from nornir_etcd.apply.deployment.write import path_aside
from nornir_etcd.apply.task_host import write_to_host
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_texts import joining
from nornir_etcd.model.own_urls import has_only_listed_urls, peer_urls_in
from nornir_etcd.model.paths import MANIFEST_MODE
from nornir_etcd.model.state import ClusterState
from nornir_etcd.ssh.push import WriteFile


def keep_urls(task: Task, member: MemberState) -> None:
    """Keep the present text of a member before it is stopped, unless the former one has the same peer URLs."""
    text = member.definition
    if text is not None and peer_urls_in(text, member) != peer_urls_in(member.former_definition, member):
        _keep(task, member, text)


def keep_listed_urls(task: Task, state: ClusterState) -> None:
    """Keep the text with which a wiped host joins again, before its entry with its URLs is removed from the list."""
    member = state.member(task.host.name)
    if has_only_listed_urls(member) and (text := joining(member, state.members, None)):
        _keep(task, member, text)


def _keep(task: Task, member: MemberState, text: str) -> None:
    if task.is_dry_run():
        return
    texts = {path_aside(member.paths): member.former_definition, member.paths.former: text}
    write_to_host(task, [WriteFile(path, kept.encode(), MANIFEST_MODE) for path, kept in texts.items() if kept])
