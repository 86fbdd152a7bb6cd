"""Observes a cluster for a command: first the standard observation, then the command's own `reads`."""

from collections.abc import Callable, Generator
from dataclasses import replace
from datetime import UTC, datetime

from nornir.core import Nornir

from nornir_etcd.apply.stops import Stop
from nornir_etcd.checks.data import backups, encryption
from nornir_etcd.engine.backup_ages import start_reading_backups
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.comparison import compare_snapshots
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.divergence import keep_divergence
from nornir_etcd.engine.nights import read_night
from nornir_etcd.engine.situation import Situation, desired_state
from nornir_etcd.etcd_client.borrowed import borrowed_files
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import ApiServerState, ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.cluster import observe
from nornir_etcd.observe.compaction import with_compact_revisions
from nornir_etcd.observe.containers import observe_crash_logs
from nornir_etcd.observe.credentials import borrow_from_hosts
from nornir_etcd.observe.encryption import observe_encryption
from nornir_etcd.observe.exposure import observe_exposures
from nornir_etcd.observe.logs import observe_milestones
from nornir_etcd.observe.peers import observe_unlisted
from nornir_etcd.observe.stuck import observe_processes, silent_processes
from nornir_etcd.plan.certificates.installed import with_installed
from nornir_etcd.plan.data.exchange import in_present_modes
from nornir_etcd.plan.sides import needs_snapshots
from nornir_etcd.signers.store import store_of


def read_cluster(  # noqa: PLR0913 - the run, and how much to read
    command: Command, nr: Nornir, cluster: Cluster, run: RunContext, facts: Fact, *, before: Situation | None = None
) -> Situation:
    """Observe a cluster, and determine its expected state.

    Args:
        command: the description of the command.
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster as defined in the inventory.
        run: the data that all clusters of the run share.
        facts: what to read besides that which every observation has.
        before: the run's previous situation, whose inputs and notes are kept.

    Raises:
        NornirEtcdError: something on the controller cannot be read, such as the store of the backups.
    """
    stored = store_of(cluster).read()
    shared = run.shared if run.shared and run.shared.nr is nr else None
    observation = shared.latest(facts) if shared and before is None else None
    observation = observation or _observe_for_command(command, nr, cluster, run, facts)
    store = with_installed(stored, cluster_state(cluster, observation).members, datetime.now(tz=UTC))
    if store.outdated and not any(map(borrowed_files, nr.inventory.hosts.values())):
        borrow_from_hosts(nr, cluster, observation.hosts)  # The members may no longer accept this copy's certificate.
        observation = _observe_for_command(command, nr, cluster, run, facts)
    surveyed = [run.surveyed[cluster.name]] if cluster.name in run.surveyed else []
    inputs = before.desired.inputs if before else (*command.inputs, *surveyed)
    if command.keeps_modes and before is None:
        as_found, unmoved = in_present_modes(cluster_state(cluster, observation))
        if unmoved.names:  # What runs on a host is only visible in its own deploy mode.
            cluster = as_found
            observation = _observe_for_command(command, nr, cluster, run, facts)
            inputs = (*inputs, unmoved)
    if before:
        observation = _with_earlier_logs(before, observation)
    if shared:
        shared.observation = observation
    desired = desired_state(nr, cluster, run, store, observation).with_inputs(*inputs)
    situation = Situation(nr, run, store, observation, desired, cluster, notes=before.notes if before else ())
    if needs_snapshots(situation.state):
        situation = compare_snapshots(situation)
    situation.announce("observed")
    for read in command.reads:
        situation = read(situation)
    return keep_divergence(situation)


def _with_earlier_logs(before: Situation, observation: ClusterObservation) -> ClusterObservation:
    """Keep the crash logs of the members that this run has stopped since. A stopped Pod loses its log."""
    state = cluster_state(before.cluster, observation)
    logs = {
        member.name: before.observation.crash_logs[member.name]
        for member in state.on(before.observation.crash_logs)
        if member.is_stopped and member.data == before.state.member(member.name).data
    }
    return observation if state.member_list else replace(observation, crash_logs=observation.crash_logs | logs)


def read_again(command: Command, before: Situation, facts: Fact) -> Situation:
    """Observe the cluster again, and keep the expected cluster, the inputs and the notes of `before`."""
    return read_cluster(command, before.nr, before.cluster, before.run, facts, before=before)


def read_for_checks(
    command: Command, nr: Nornir, cluster: Cluster, run: RunContext
) -> Generator[Stop, None, Situation]:
    """Make the readings of a command that only checks, and yield before each."""
    yield Stop((read_backups, read_cluster, read_encryption))
    with_backups = read_backups(command, nr, cluster, run)
    yield Stop((read_cluster, read_encryption))
    situation = with_backups(read_cluster(command, nr, cluster, run, command.facts_to_check(run.selection)))
    yield Stop((read_encryption,))
    return read_encryption(command, situation)


def read_backups(command: Command, nr: Nornir, cluster: Cluster, run: RunContext) -> Callable[[Situation], Situation]:
    """Read the record of the last `nightly` run, and begin to read the newest backups in a thread.

    They are only read if the command checks backups. The returned function adds them to a situation.
    """
    if backups.check not in command.checks or not cluster.declared:
        return lambda situation: situation
    night = read_night(nr, cluster)
    newest = start_reading_backups(cluster, run.stores, needed=bool(night))
    return lambda situation: replace(situation, backups=newest(), night=night)


def read_encryption(command: Command, situation: Situation) -> Situation:
    """Add the API servers' keys and a sample of values to the situation.

    They are only read if a check of encryption will run, and a member's host has an API server.
    """
    is_selected = any(situation.run.selection.selects(kind.code) for kind in encryption.check.kinds)
    has_apiserver = any(isinstance(host.apiserver, ApiServerState) for host in situation.observation.hosts.values())
    if encryption.check not in command.checks or not is_selected or not has_apiserver:
        return situation
    counts = encryption.last_encryption_counts(situation.backups)
    return replace(situation, encryption=observe_encryption(situation.nr, situation.state, counts))


def _observe_for_command(
    command: Command, nr: Nornir, cluster: Cluster, run: RunContext, facts: Fact
) -> ClusterObservation:
    ssh = run.options.ssh and cluster.declared
    only_reads = command.plans is None
    reads_unlisted = command.hosts == "with former"
    # A finding about a member that is down may draw on any fact of the hosts, for its cause or its remedy.
    observation = observe(nr, cluster, facts, if_degraded=Fact.GATE, ssh=ssh, earlier=run.options.scrapes)
    if Fact.METRICS in facts:
        observation = with_compact_revisions(nr, cluster_state(cluster, observation))
    if reads_unlisted:
        observation = replace(observation, unlisted=observe_unlisted(nr, cluster, observation))
    if (Fact.LOGS in facts or not only_reads) and any(host.has_crashed for host in observation.hosts.values()):
        observation = replace(observation, crash_logs=observe_crash_logs(nr, cluster, observation))
    if only_reads and silent_processes(observation):
        observation = replace(observation, processes=observe_processes(nr, cluster_state(cluster, observation)))
    if Fact.LOGS in facts and only_reads and observation.witnesses:
        observation = replace(observation, milestones=observe_milestones(nr, cluster, observation))
    if Fact.EXPOSURE in facts:
        exposures = observe_exposures(nr, cluster_state(cluster, observation), ssh=ssh)
        observation = replace(observation, exposures=exposures)
    return observation
