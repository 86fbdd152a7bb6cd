"""Finds out whether a cluster has keys in the store of the v2 API, which flannel and Patroni have used.

etcd keeps that store in its raft log, not in its database. So no snapshot has these keys, and a restore drops them.
"""

import json
from http import HTTPStatus
from urllib.parse import quote

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.etcd.versions import WITHOUT_V2, version_or_none
from nornir_etcd.etcd_client.http_route import request_over_http
from nornir_etcd.etcd_client.https import HttpSession
from nornir_etcd.etcd_client.route import Route
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown

MAX_DIRECTORIES = 200
"""The number of directories that are listed at most. A recursive request would block the store while it copies it."""


def may_serve_v2(member: MemberState) -> bool:
    """Return whether a member's v2 API is on, or may be. With --experimental-enable-v2v3, the database has the keys."""
    if isinstance(member.flags, Unknown):
        version = version_or_none(member.status.version) if member.status else None
        return version is None or version.series < WITHOUT_V2
    return member.has_switch("enable-v2") and not member.flag("experimental-enable-v2v3")


def observe_v2_keys(nr: Nornir, state: ClusterState) -> Maybe[bool]:
    """Return whether a cluster has keys of the v2 API. The result is only unknown if that API is known to be on."""
    result: Maybe[bool] = False
    for member in state.members:
        if member.host.error is not None or not member.has_data or not may_serve_v2(member):
            continue
        answer: Maybe[bool] = Unknown("no member with that API answers")
        if member.status:
            answer = has_v2_keys(nr.inventory.hosts[member.name], nr.config, state.cluster.member(member.name))
        if answer is True or (answer is False and member.has_switch("enable-v2")):
            return answer
        if member.has_switch("enable-v2"):
            result = answer
    return result


def has_v2_keys(host: Host, config: Config, member: Member) -> Maybe[bool]:
    """Ask a member whether its v2 API has a key. This needs no quorum. If the API is off, the result is False."""
    route = Route(host, config, member, existing_tunnel(host))
    return read_or_unknown(lambda: request_over_http(route, _find_key))


def _find_key(session: HttpSession) -> Maybe[bool]:
    """List directories until one has a key. Empty directories remain after their keys are deleted, and do not count."""
    pending = ["/"]
    for _ in range(MAX_DIRECTORIES):
        answer = session.with_new_deadline().get(f"/v2/keys{quote(pending.pop())}")
        if answer.status == HTTPStatus.UNAUTHORIZED:  # The users and roles of the v2 API are in that store too.
            return True
        if answer.status not in {HTTPStatus.OK, HTTPStatus.NOT_FOUND}:
            return Unknown(f"/v2/keys: expected HTTP status 200, found {answer.status}")
        try:
            nodes = json.loads(answer.body)["node"].get("nodes", []) if answer.status == HTTPStatus.OK else []
            if not all(node.get("dir") for node in nodes):
                return True
            pending += [f"/{node['key'].lstrip('/')}" for node in nodes]
        except ValueError, KeyError, TypeError, AttributeError, RecursionError:
            return Unknown("/v2/keys: the answer is not a list of keys")
        if not pending:
            return False
    return Unknown(f"/v2/keys: the first {MAX_DIRECTORIES} directories are empty, and the others were not listed")
