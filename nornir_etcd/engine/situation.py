"""A cluster at one moment of a run: what was observed, what is expected, and what was planned and done."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property

from nornir.core import Nornir

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.deployment.render import render_definitions
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.inventory import named_ca
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.etcd_client.borrowed import borrowed_files
from nornir_etcd.etcd_client.connection import load_pem_file
from nornir_etcd.etcd_client.route import connection_extras
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.encryption import EncryptionState
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.in_place import newest_tag, settings_as_found, settings_for_release
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.night import NightRecord
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.pki.certificate import only_certificates
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.certificates.installed import outdated_refusal
from nornir_etcd.plan.deployment.releases import newest_release, with_present_releases
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan
from nornir_etcd.report.authority import authority_report
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.model import Finding
from nornir_etcd.settings.addresses import image_tag
from nornir_etcd.unknown import Maybe, Unknown


@dataclass(frozen=True)
class Situation:
    """One reading of a cluster during a run: the observed and the expected state, and the means to read again.

    Attributes:
        nr: Nornir with exactly the hosts of the cluster.
        run: the data that all clusters of the run share.
        content: the CAs and certificates in the controller's folder, completed with those on the hosts.
        observation: the state of hosts and members.
        desired: the expected state.
        given: the expected cluster before `with_host_details` has added facts from its hosts.
        blocked: refusals from the command's `reads`. If there are any, only the planner's guards are called.
        notes: notes for the operator from the command's `reads` and `asks`.
        keeps_releases: whether the checks accept the previous release on a member that is not upgraded yet.
        is_maintained: whether the run does all maintenance that it can, so that the checks must not advise it.
        backups: the newest backups; None if the store was not read.
        night: the workspace's record of the last `nightly` run; None if there is none, or it was not read.
        encryption: the API servers' keys and a sample of values; None if they were not read.
    """

    nr: Nornir
    run: RunContext
    content: StoreContent
    observation: ClusterObservation
    desired: DesiredState
    given: Cluster
    blocked: tuple[Refusal, ...] = ()
    notes: tuple[str, ...] = ()
    keeps_releases: bool = False
    is_maintained: bool = False
    backups: Maybe[NewestBackups] | None = None
    night: NightRecord | None = None
    encryption: EncryptionState | None = None

    @property
    def cluster(self) -> Cluster:
        """The expected cluster."""
        return self.desired.cluster

    @cached_property
    def state(self) -> ClusterState:
        """The cluster's observed state."""
        return cluster_state(self.cluster, self.observation)

    @property
    def announce(self) -> Announcer:
        """The function that sends the cluster's progress events."""
        return self.run.announcer(self.cluster)

    def with_inputs(self, *values: object) -> Situation:
        """Return a copy with these inputs for planners and actions."""
        return replace(self, desired=self.desired.with_inputs(*values))

    def expecting(self, cluster: Cluster) -> Situation:
        """Return a copy whose expected state is computed from another cluster, for example with another release."""
        desired = desired_state(self.nr, cluster, self.run, self.content, self.observation)
        return replace(self, given=cluster, desired=desired.with_inputs(*self.desired.inputs))

    @cached_property
    def evidence(self) -> ClusterFacts:
        """The facts about the cluster that the checks evaluate."""
        cluster = with_present_releases(self.state, upgrades=self.keeps_releases)
        store = self.content
        observation = self.observation
        inventory = self.nr.inventory
        issued = {name: pair.certificate for name, pair in store.leaves.items() if pair.certificate is not None}
        definitions, uneditable = self._accepted_definitions(cluster)
        authority = authority_report(cluster, store, observation)
        member = next((member for member in cluster.members if member.tls("client") == "mutual"), cluster.members[0])
        client = None
        borrowed = borrowed_files(inventory.hosts[member.name]).get("cert") if member.name in inventory.hosts else None
        with suppress(PkiError, KeyError):  # These errors are reported when the controller connects.
            client = load_pem_file(
                "", connection_extras(inventory.hosts[member.name], member)["cert"], only_certificates
            )
        if cluster.declared and store.trusted is not None and not named_ca(inventory, cluster):
            cluster = replace(cluster, ca=store.trusted_with_issuers)  # The run may have changed the trusted CAs.
        state = cluster_state(cluster, observation)
        now = datetime.now(tz=UTC)
        skipped_codes = frozenset(self.run.selection.left_out)
        return ClusterFacts(
            state,
            issued,
            now,
            definitions,
            authority,
            client,
            backups=self.backups,
            night=self._last_night(),
            uneditable=uneditable,
            left_out=skipped_codes,
            has_selection=bool(self.run.selection.check),
            encryption=self.encryption,
            is_maintained=self.is_maintained,
            borrowed=str(borrowed or ""),
            outdated=outdated_refusal(store, cluster.name, member.settings),
            has_ca_key=store.ca.key is not None,
        )

    def _last_night(self) -> NightRecord | None:
        """Return the record of the `nightly` run that this is part of, or else the newest one."""
        in_store = self.backups.night if isinstance(self.backups, NewestBackups) else None
        newest = max(filter(None, (self.night, in_store)), key=lambda record: record.at, default=None)
        return self.desired.find(NightRecord) or newest

    def _accepted_definitions(self, cluster: Cluster) -> tuple[Mapping[str, str], Mapping[str, Fault]]:
        """Return the definitions with which the checks compare the hosts, and why some cannot be edited."""
        if cluster == self.cluster:
            return self.desired.definitions, self.desired.uneditable
        return _definitions(self.nr, cluster, self.run, self.content, self.observation)


@dataclass(frozen=True)
class ClusterProgress:
    """All that a run has planned and done on one cluster so far. The cluster's report is built from it.

    Attributes:
        situation: the latest reading of the cluster.
        plan: the latest plan.
        preflight: the findings of preflight for that plan, and those that `Command.concludes` has added.
        applied: the results of all plans so far.
        notes: other information for the operator.
        is_locked_out: whether the plan was refused because the locks could not be taken.
        is_unsupported: whether the command does not support such a cluster. Only the refusal is then reported.
        harm: a description of how the run has degraded the cluster; empty if it has not.
        incidents: the incidents on hosts, disks and links during the run.
        first_state: the cluster's state under the locks, before the first step; None if no locks were taken.
    """

    situation: Situation
    plan: Plan = field(default_factory=Plan)
    preflight: Sequence[Finding] = ()
    applied: Applied = field(default_factory=Applied)
    notes: tuple[str, ...] = ()
    is_locked_out: bool = False
    is_unsupported: bool = False
    harm: str = ""
    incidents: Sequence[str] = ()
    first_state: ClusterState | None = None


def with_host_details(cluster: Cluster, observation: ClusterObservation) -> Cluster:
    """Return the expected cluster, completed with two kinds of facts that only its hosts can supply.

    The first is each member's source addresses. etcd compares a peer's certificate with the address that the peer
    connects from (https://etcd.io/docs/v3.5/op-guide/security/), and on a host with several addresses that may not be
    the member's address.

    The second, in clusters that another tool built, is the release and the image if the inventory does not set them. A
    new host takes both from an existing host. If no host shows a release, it is the newest that a member reports.
    """
    states = [MemberState.of(member, observation.hosts[member.name]) for member in cluster.members]
    newest = newest_tag(states)
    release = version_or_none(newest) or newest_release(cluster_state(cluster, observation))
    members = []
    any_definition = next((state.last_definition for state in states if state.last_definition), "")
    for member, state in zip(cluster.members, states, strict=True):
        addresses = () if isinstance(state.host.sources, Unknown) else state.host.sources
        sources = tuple(address for address in addresses if address != member.address)
        definition = state.last_definition or any_definition
        settings = settings_as_found(member, definition, newest)
        if release is not None and version_or_none(image_tag(image_of(definition))) is None:
            settings = settings_for_release(member, release)
        members.append(replace(member, sources=sources, settings=settings))
    return replace(cluster, members=tuple(members))


def desired_state(
    nr: Nornir, cluster: Cluster, run: RunContext, store: StoreContent, observation: ClusterObservation
) -> DesiredState:
    """Return the expected state of a cluster, with the CAs that are now in the controller's folder.

    Raises:
        InventoryError: the manifest's template cannot be rendered.
    """
    cluster = with_host_details(cluster, observation)
    definitions, uneditable = _definitions(nr, cluster, run, store, observation)
    return DesiredState(
        cluster,
        definitions,
        run.scope,
        datetime.now(tz=UTC),
        accept_downtime=run.options.accept_downtime,
        names_version="etcd_version" in (run.options.overrides or {}),
        uneditable=uneditable,
    )


def _definitions(
    nr: Nornir, cluster: Cluster, run: RunContext, store: StoreContent, observation: ClusterObservation
) -> tuple[dict[str, str], dict[str, Fault]]:
    """Return the result of `render_definitions`. Without SSH it is empty, because no host's definition is read."""
    if not run.options.ssh:
        return {}, {}
    return render_definitions(nr, cluster, run.templates, store, observation)
