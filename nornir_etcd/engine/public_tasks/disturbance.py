"""What a user's call of a task would disturb without the gate's permission.

Each function returns the end of the sentence "it would ...", or an empty string if the task may run. It reads the host
itself, because an observation that the caller has passed may be old. What cannot be read counts as serving.
"""

from dataclasses import replace
from hashlib import sha256

from nornir_etcd.apply.installed import certificates_for
from nornir_etcd.apply.task_host import member_state
from nornir_etcd.engine.public_tasks.guard import Call
from nornir_etcd.etcd_client.membership_rpc import read_current_members
from nornir_etcd.etcd_client.route import borrow_if_needed, etcd_client
from nornir_etcd.etcd_client.rpc import member_status
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.observe.member import observe_endpoint
from nornir_etcd.pki.certificate import describe
from nornir_etcd.unknown import Unknown


def stops_member(call: Call) -> str:
    """For a task that stops or restarts the host's member."""
    return "" if call.is_in_turn or _read_member(call).is_surely_down else "stop a member that may be serving"


def changes_trust(call: Call) -> str:
    """For a task that places certificates. etcd serves them at once, but reads its CA only when it starts."""
    if call.is_in_turn:
        return ""
    member = _read_member(call)
    if member.is_surely_down or (call.cluster.managed and _is_renewal(call, member)):
        return ""
    return "give a member that may be serving a certificate that its peers or clients may refuse"


def stops_apiserver(call: Call) -> str:
    """For a task that restarts the host's API server."""
    if call.is_in_turn:
        return ""
    apiserver = member_state(call.task, call.cluster).host.apiserver
    if apiserver is None:
        return ""
    containers = apiserver if isinstance(apiserver, Unknown) else apiserver.containers
    may_serve = isinstance(containers, Unknown) or any(container.running for container in containers)
    return "stop an API server that may be serving" if may_serve else ""


def changes_voter(call: Call) -> str:
    """For a task that removes or readdresses the member `member_id`, which may be that of another host.

    A voter that is down counts too: from this host, it looks like one that only this host cannot reach.
    """
    task = call.task
    member_id = call.arguments["member_id"]
    member = call.cluster.member(task.host.name)
    timeout = member.settings.etcd_timeout
    client = etcd_client(task.host, task.nornir.config, member)
    if call.is_in_turn and member_status(client, timeout=timeout).member_id == member_id:
        return ""
    voters = {info.id for info in read_current_members(client, timeout=timeout).members if not info.is_learner}
    return f"take the voter {hexadecimal(member_id)} out of the quorum" if member_id in voters else ""


def changes_leader(call: Call) -> str:
    """For a task that transfers the leadership. On all hosts at once, each new leader would pass it on."""
    return "" if call.is_in_turn else "move the leadership"


def changes_all_members(call: Call) -> str:
    """For a task that lowers the cluster's version."""
    return "" if call.is_in_turn else "convert the storage of all members at once"


def _read_member(call: Call) -> MemberState:
    task = call.task
    member = member_state(task, call.cluster)
    if not member.has_just_crashed:
        return member
    # Only the member itself can show whether it serves again.
    borrow_if_needed(task.host, task.nornir.config, member)
    return replace(member, endpoint=observe_endpoint(task, call.cluster).result)


def _is_renewal(call: Call, member: MemberState) -> bool:
    """Whether the host keeps its CAs, and its new certificate has all names of the present one."""
    paths = member.paths
    store = certificates_for(member, call.cluster, call.arguments.get("observation"))
    certificate, _, trusted = store.placeable(store.leaves, member.name)
    present_ca = member.host.files.get(paths.trusted_ca)
    if present_ca is None or present_ca.sha256 != sha256(trusted).hexdigest():
        return False
    try:
        present = describe(member.host.texts.get(paths.certificate, "").encode())
    except PkiError:
        return False
    new = describe(certificate)
    return {*present.dns_names, *present.ip_addresses} <= {*new.dns_names, *new.ip_addresses}
