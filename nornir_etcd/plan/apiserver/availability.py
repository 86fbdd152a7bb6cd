"""Finds out whether the Kubernetes API keeps answering while members stop or an API server restarts.

Only API servers in static Pods on the cluster's hosts are seen. The API is lost if one of them may be ready now, and
none is known to stay ready. For example, the API servers on a and b each use only the member on their own host:

- If both are ready, member a may restart: the API server on b answers meanwhile.
- If the API server on b is not ready, member a may not restart, but member b may.
- If neither is ready, both may: nothing gets worse.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.apiserver.reliance import MemberSets, failing_without, member_sets, serving_hosts


class Availability(NamedTuple):
    """The API servers of a cluster, now or after some steps of a plan. API servers and members are named by host.

    Attributes:
        lists: the members in the endpoint lists of each API server; no lists if its manifest is unknown.
        ready: the API servers that are ready. If none was asked, those that have a serving member in each list.
        doubts: why the readiness of an API server is unknown.
        serving: the members that serve.
        gone: the members that earlier steps have taken away.
    """

    lists: Mapping[str, MemberSets]
    ready: frozenset[str]
    doubts: Mapping[str, str]
    serving: frozenset[str]
    gone: frozenset[str] = frozenset()

    @classmethod
    def of(cls, state: ClusterState) -> Availability:
        """Return the availability that an observation shows."""
        observation = state.observation
        known = member_sets(state)
        hosts = [host.name for host in state.apiserver_hosts if isinstance(host.host.apiserver, ApiServerState)]
        lists = {name: known.get(name, ()) for name in hosts}
        serving = serving_hosts(state)
        ready = observation.ready_apiservers.intersection(lists)
        if not observation.has_readiness and not observation.possible_apiservers:
            ready = frozenset(name for name in lists if _can_serve(lists[name], serving))
        doubts = {name: why for name, why in observation.unclear_apiservers.items() if name in lists}
        return cls(lists, ready, doubts, serving)

    def failing_without(self, members: Collection[str]) -> frozenset[str]:
        """Return the API servers that do not work if these members stop."""
        return failing_without(self.lists, self.serving, self.gone.union(members))

    def last_among(self, stopping: Collection[str]) -> list[str]:
        """Return the stopping API servers that may be ready, if no other one is known to be; otherwise none."""
        down = self.failing_without(())
        if self.ready - down - set(stopping):
            return []
        return [name for name in self.lists if name in stopping and name in {*self.ready, *self.doubts} - down]

    def without_member(self, member: str) -> Availability:
        """Return the availability after a member has left, or has lost its data."""
        return self._replace(gone=self.gone | {member})

    def with_member(self, member: str) -> Availability:
        """Return the availability after a member has started. The API servers that have waited for it follow."""
        serving = self.serving | {member}
        waiting = {name for name, lists in self.lists.items() if not _can_serve(lists, self.serving)}
        revived = {name for name in waiting if _can_serve(self.lists[name], serving)}
        return self._replace(ready=self.ready | revived, serving=serving, gone=self.gone - {member})

    def with_endpoints(self, apiserver: str, members: Collection[str]) -> Availability:
        """Return the availability after an API server has started with these members in --etcd-servers."""
        servers, *overrides = self.lists[apiserver]
        lists = {**self.lists, apiserver: (None if servers is None else frozenset(members), *overrides)}
        return self._replace(lists=lists, ready=self.ready if apiserver in self.doubts else self.ready | {apiserver})


def _can_serve(lists: MemberSets, serving: frozenset[str]) -> bool:
    return all(members is None or members & serving for members in lists)
