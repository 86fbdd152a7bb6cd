"""What each action does to the hosts in memory. A function yields wherever its run can be killed."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

from nornir_etcd.apply.deployment.write import complete_definition
from nornir_etcd.apply.installed import certificates_for
from nornir_etcd.apply.members.leader import leader_candidates
from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.deployment.modes.static_pod import TRUSTED_CA
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.apiserver import expected_flags
from nornir_etcd.model.definition import starts_alike
from nornir_etcd.model.ids import bootstrap_ids, cluster_id, member_id
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import joining_start, quorum_member_list
from nornir_etcd.plan.apiserver.endpoints import manifest_with_endpoints
from nornir_etcd.plan.certificates.choice import general_ca
from nornir_etcd.plan.data.restoration import Restoration
from tests.unit.builders import digest
from tests.unit.simulation.hosts import Data, Raft


class Work:
    """One step, from the `StepWork` that the engine passes. Its methods have the names of the actions."""

    def __init__(self, site, work):
        self.site = site
        self.work = work
        self.step = work.step
        self.desired = work.desired
        self.host = site.hosts[work.step.host]
        self.member = work.cluster.member(work.step.host)
        self.paths = layout(self.member.settings)

    def parts(self):
        name = self.step.action.value.replace("-", "_")
        assert hasattr(self, name), f"the action {self.step.action} is not simulated"
        return getattr(self, name)() or ()

    def proof(self):
        """Check that the member answers. Members that start together need each other, so this follows their wave."""
        process = self.host.process
        if not process or not self.site.voting(process.data.raft):
            raise StepFailed("the member does not answer", host=self.step.host)
        if process.path in self.host.files and not starts_alike(process.text, self.host.text(process.path)):
            raise StepFailed("the container etcd did not start", host=self.step.host)

    @property
    def definition(self):
        return complete_definition(self.work.definition, self.work.member, self.work.cluster)

    @property
    def store(self):
        return certificates_for(self.work.member, self.work.cluster, self.work.observation)

    @property
    def raft(self):
        if not self.site.serving():
            raise StepFailed("the cluster has no quorum", host=self.step.host)
        return self.site.serving()[0]

    def _nothing(self):
        pass

    await_member = await_restart = compare_data = rehearse_upgrade = rehearse_again = _nothing

    def defragment(self):
        self.host.data.is_fragmented = False

    def _start_service(self):
        if self.paths.definition == self.paths.unit and self.paths.unit in self.host.files:
            self.host.start(self.paths.unit)

    def _keep_former(self):
        """Keep the definition for a rollback, unless the member has not come up with it."""
        host = self.host
        text = host.text(self.paths.definition)
        if self.paths.former not in host.files or (host.process and starts_alike(host.process.text, text)):
            host.write(self.paths.former, text)
        else:
            host.write(self.paths.former, host.text(self.paths.former))

    def start_member(self, first_start=None):
        host = self.host
        paths = self.paths
        definition = complete_definition(self.work.definition, self.work.member, self.work.cluster, first_start)
        if paths.definition in host.files:
            if host.text(paths.definition) == definition and host.process and host.process.text == definition:
                return
            self._keep_former()
        host.write(paths.definition, definition)
        yield
        self._start_service()

    upgrade_member = start_restored_member = readdress_member = start_member

    def roll_back_member(self):
        self.host.write(self.paths.definition, self.host.text(self.paths.former))
        yield
        self._start_service()

    def restart_member(self):
        self.host.start(self.paths.definition)

    def finish_upgrade(self):
        self._start_service()

    def replace_manifest(self):
        if self.paths.definition != self.paths.pod or len(self.desired.cluster.members) == 1:
            yield from self.start_member()
            return
        self._keep_former()
        self.host.remove(self.paths.pod)
        self.host.write(self.paths.taken_out, self.definition)
        yield
        self.put_manifest_back()

    def put_manifest_back(self):
        self.host.move(self.paths.taken_out, self.paths.pod)

    def move_member(self):
        host = self.host
        paths = self.paths
        other = paths.other
        if other.definition in host.files:
            host.write(other.former, host.text(other.definition))
            host.write(other.moving, "")
        yield
        if not host.process or host.process.path != paths.definition:
            yield from self._switch_mode()
        yield
        host.remove(other.definition, other.moving, paths.moving)

    def _switch_mode(self):
        host = self.host
        paths = self.paths
        if paths.definition == paths.pod:
            host.stop(paths.unit)
            yield
            host.write(paths.pod, self.definition)
        else:
            host.write(paths.unit, self.definition)
            yield
            host.remove(paths.pod)
            yield
            self._start_service()

    def _stop(self):
        """Stop etcd in both modes, as `stop_other_mode` and the member's own mode do."""
        host = self.host
        paths = self.paths
        host.stop(paths.unit)
        host.remove(paths.other.definition, paths.moving, paths.other.moving)

    def move_leader(self):
        task = SimpleNamespace(host=self.member)
        others = leader_candidates(task, self.work.cluster, self.work.observation, self.step.member_id)
        if others and self.raft.leader == self.host.data.node_id:
            self.raft.leader = others[0]

    def make_leader(self):
        self.raft.leader = self.host.data.node_id

    def pull_image(self):
        self.host.node.images |= {self.member.settings.etcd_image}
        self.work.outcome.image_digests = frozenset({f"sha256:{self.member.settings.etcd_image}"})

    def place_files(self):
        store = self.store
        node = self.host.node
        node.placed = (store.leaves[self.step.host], store.trusted)
        node.ca = node.ca or general_ca(self.member.settings, store)

    def prepare_member(self):
        assert not self.host.data, "only an absent or empty directory is prepared"
        self.place_files()
        self.host.is_prepared = True
        members = self.work.cluster.members
        number, ids = bootstrap_ids(self.work.cluster)
        infos = {ids[one.name]: MemberInfo(ids[one.name], one.name, (one.peer_url,), (), False) for one in members}
        self.site.first = self.site.first or Raft(number, infos)
        self.host.first_data = Data(self.site.first, ids[self.step.host], set())

    def place_apiserver_files(self):
        self.host.node.place_for_apiserver(self.store.apiservers[self.step.host])

    def replace_apiserver(self):
        path = self.paths.apiserver_manifest
        trusted = {TRUSTED_CA: digest(self.store.trusted)}
        text = edited_manifest(self.host.text(path), flags=expected_flags(self.paths), annotations=trusted)
        self.host.write(path, text)

    def replace_etcd_servers(self):
        path = self.paths.apiserver_manifest
        urls = [member.client_url for member in self.desired.cluster.members]
        self.host.write(path, manifest_with_endpoints(self.host.text(path), urls))

    def mark_apiserver(self):
        self.host.write(self.paths.apiserver_mark, "")

    def unmark_apiserver(self):
        self.host.remove(self.paths.apiserver_mark)

    def defragment_offline(self):
        self.host.write(self.paths.defragmenting, "")
        self.host.stop(self.paths.unit)
        self.host.move(self.paths.pod, self.paths.taken_out)
        yield
        self.host.data.is_fragmented = False
        yield from self.finish_defragmentation()

    def finish_defragmentation(self):
        self.put_manifest_back()
        if not self.host.process:
            self._start_service()
        yield
        self.host.remove(self.paths.defragmenting)

    # Members.

    def add_learner(self):
        members = self.raft.members
        assert not any(info.is_learner for info in members.values()), "too many learner members in cluster"
        running = {host.process.data.node_id for host in self.site.running(self.raft)}
        if members.keys() - running:
            raise StepFailed("etcdserver: unhealthy cluster", host=self.step.host)
        new = 0x1000 + len(self.site.acknowledged)
        members[new] = MemberInfo(new, "", (self.member.peer_url,), (), is_learner=True)

    def _entry(self):
        return next(info for info in self.raft.members.values() if self.member.peer_url in info.peer_urls)

    def start_learner(self):
        if not self.host.data:
            self.place_files()
            self.host.is_prepared = True
            yield
            self.host.data = Data(self.raft, self._entry().id, set())
        yield from self.start_member(joining_start(self.member, quorum_member_list(self.work.observation)))

    def promote_member(self):
        assert self.host.process, "can only promote a learner member which is in sync with leader"
        self.raft.members[self._entry().id] = replace(self._entry(), is_learner=False)

    def remove_member(self):
        del self.raft.members[self.step.member_id]

    def set_data_aside(self):
        self._stop()
        self.host.remove(self.paths.definition, self.paths.former, self.paths.taken_out)
        yield
        self.host.removed += filter(None, [self.host.take_data(), *self.host.replaced.values()])
        self.host.replaced.clear()
        self.host.restored.clear()

    def clear_member(self):
        yield from self.set_data_aside()
        self.host.node.placed = None

    def retire_member(self):
        self.host.remove(self.paths.stopped)
        yield from self.clear_member()

    # Restores and recoveries.

    @property
    def token(self):
        return self.desired.get(Restoration).token

    def _new_data(self, members, writes, flaw):
        ids = {member.name: member_id([member.peer_url], self.token) for member in members}
        infos = {ids[one.name]: MemberInfo(ids[one.name], one.name, (one.peer_url,), (), False) for one in members}
        raft = self.site.rafts.setdefault(self.token, Raft(cluster_id(ids.values()), infos))
        self.host.restored = {self.token: Data(raft, ids[self.step.host], set(writes), flaw=flaw)}
        return raft

    def restore_data(self):
        backup = self.token.partition("-")[0]
        self._new_data(self.desired.cluster.members, self.site.backups[backup], self.site.backup_flaws[backup])

    def rebuild_data(self):
        assert not any(host.process for host in self.site.hosts.values()), "the log may still grow"
        data = self.host.data
        assert data.damage in {"", "log"}, "a damaged database is rebuilt"
        self._new_data([self.member], data.writes, data.flaw).discarded = data.raft.discarded

    def stop_apiserver(self):
        self.host.move(self.paths.apiserver_manifest, self.paths.apiserver_stopped)

    def start_apiserver(self):
        self.host.move(self.paths.apiserver_stopped, self.paths.apiserver_manifest)

    def stop_member(self):
        self._stop()
        self.host.remove(self.paths.defragmenting)
        for path in (self.paths.taken_out, self.paths.definition):
            if self.host.replaced:
                self.host.remove(path)
            self.host.move(path, self.paths.stopped)

    def replace_data(self):
        host = self.host
        assert not self.site.serving(), "the old cluster still acknowledges writes"
        present = host.take_data()
        if host.replaced:
            host.removed += filter(None, [present])
            (present,) = host.replaced.values()
        host.replaced = {self.token: present}
        yield
        host.data = host.restored.pop(self.token)
        if not self.token.startswith("recover-"):
            host.data.raft.discarded = set(self.site.acknowledged)

    def settle_data(self):
        self.host.removed += filter(None, self.host.replaced.values())
        self.host.replaced.clear()

    def keep_former_data(self):
        self.host.remove(self.paths.stopped)
        self.host.restored.clear()
        self.settle_data()

    def return_data(self):
        host = self.host
        for old in host.replaced.values():
            host.removed += filter(None, [host.take_data()])
            host.data = old
        host.replaced.clear()
        host.restored.clear()

    def put_back(self):
        assert not self.host.replaced
        if self.host.data and self.paths.stopped in self.host.files:
            self.host.move(self.paths.stopped, self.paths.definition)
            self._start_service()
        self.host.remove(self.paths.stopped)
        self.start_apiserver()
