"""A check finds the same with the facts that it declares as with all facts."""

from dataclasses import replace

import pytest

from nornir_etcd.checks import SUBJECTS, VERIFY_KINDS
from nornir_etcd.checks.kinds import Checks
from nornir_etcd.checks.selection import Selection, select
from nornir_etcd.engine.command import Command
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import HostDetails
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.cluster import is_degraded
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.step import Plan
from nornir_etcd.runbooks.commands.certs_status import certs_status_command
from nornir_etcd.runbooks.commands.members_status import members_status_command
from nornir_etcd.runbooks.commands.verify import verify_command
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.unit.checks.faults import FAULTS, faulty
from tests.unit.checks.seen import evidence

OF_HOST = {
    Fact.IMAGES: {"images": NOT_READ},
    Fact.PACKAGES: {"packages": NOT_READ},
    Fact.KEYS: {"public_keys": {}},
    Fact.START: {"last_start": None},
    Fact.BOOT: {"boot": NOT_READ},
    Fact.HANDSHAKES: {"handshakes": {}},
    Fact.EXPOSURE: {"targets": ()},
}
OF_DETAILS = {
    Fact.IMAGES: ("digests",),
    Fact.KUBELET: ("kubelets", "manifests"),
    Fact.SPACE: ("volumes", "leftovers", "spare_files"),
    Fact.TOOLS: ("missing_tools", "runtime", "sockets", "closed"),
    Fact.PEERS: ("peers",),
}
OF_ENDPOINT = {
    Fact.AUTH: ("auth",),
    Fact.METRICS: ("metrics", "probes", "cluster_version", "compact_revision"),
    Fact.HASHES: ("hash",),
}
OF_CLUSTER = {Fact.EXPOSURE: ("exposures",), Fact.LOGS: ("crash_logs", "milestones")}


def with_only(observation, facts):
    """Return what a command would have observed that needs these facts."""
    if is_degraded(observation.hosts, observation.endpoints):
        facts |= Fact.GATE

    def unread(table):
        return [name for fact, names in table.items() if fact not in facts for name in names]

    def narrow(host):
        details = host.host_details
        if not isinstance(details, Unknown):
            details = details._replace(**{name: HostDetails._field_defaults[name] for name in unread(OF_DETAILS)})
        blanks = {
            name: value for fact, values in OF_HOST.items() if fact not in facts for name, value in values.items()
        }
        return host if host.error else replace(host, host_details=details, **blanks)

    blanks = dict.fromkeys(unread(OF_ENDPOINT), NOT_READ)
    return replace(
        observation,
        hosts={name: narrow(host) for name, host in observation.hosts.items()},
        endpoints={name: endpoint._replace(**blanks) for name, endpoint in observation.endpoints.items()},
        **{name: {} for name in unread(OF_CLUSTER)},
    )


def differences(facts):
    """Return the findings that differ if their check gets only what it declares."""
    state = facts.state
    complete = [finding for subject in SUBJECTS for finding in subject(facts)]
    differing = []
    for needs in {kind.needs for kind in VERIFY_KINDS}:
        codes = {kind.code for kind in VERIFY_KINDS if kind.needs == needs}
        others = {kind.code for kind in VERIFY_KINDS} - codes
        narrow = cluster_state(state.cluster, with_only(state.observation, needs | Fact.LOGS))
        selected = replace(facts, state=narrow, left_out=others.union(facts.left_out))
        found = [finding for subject in SUBJECTS for finding in subject(selected)]
        expected = [finding for finding in complete if finding.code in codes]
        differing += [finding for finding in found + expected if (finding in found) != (finding in expected)]
    return differing


def test_each_check_of_a_healthy_cluster_needs_only_what_it_declares():
    assert differences(evidence(faulty())) == []


@pytest.mark.costly
@pytest.mark.parametrize("name", FAULTS)
def test_each_check_finds_a_fault_with_what_it_declares(name):
    assert differences(evidence(faulty((FAULTS[name], 2)))) == []


def facts_of(command, **patterns):
    return command.facts_to_check(select(VERIFY_KINDS, **patterns)) & ~Fact.LOGS


def test_a_command_reads_what_its_selected_checks_need():
    verify = verify_command(last=None)
    assert facts_of(verify) == Fact.ALL & ~(Fact.PACKAGES | Fact.LOGS)
    assert facts_of(verify, check=["cert"]) == Fact.KEYS
    assert facts_of(verify, check=["host.leftovers", "member.probes"]) == Fact.SPACE | Fact.METRICS
    assert not facts_of(verify, skip=["cluster.hash", "tls.open"]) & (Fact.HASHES | Fact.EXPOSURE)
    assert facts_of(certs_status_command()) == Fact.KEYS | Fact.AUTH
    assert facts_of(members_status_command()) == Fact.NONE


def test_a_change_reads_for_its_planner_and_its_checks_and_neither_measures_disks_nor_tries_ports():
    command = Command(plans=Planner(lambda *_: Plan(), needs=Fact.PACKAGES), checks=SUBJECTS)
    assert command.facts_to_plan == Fact.PACKAGES
    assert command.facts_to_check(Selection()) == Fact.ALL & ~(Fact.LATENCY | Fact.EXPOSURE)


def test_a_users_check_gets_the_facts_of_its_registry_only_if_it_is_selected():
    own = Checks(needs=Fact.HOST)
    own.cluster("acme.sound", "host", "warning")(lambda check: check.ok("sound"))
    command = Command(checks=(own,))
    assert Fact.HOST in command.facts_to_check(Selection())
    assert not Fact.HOST & command.facts_to_check(Selection(skip=("acme",)))
