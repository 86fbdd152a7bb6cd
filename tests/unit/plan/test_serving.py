"""A plan is refused if the observation shows that the cluster would not serve after it, and only then."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.etcd.answers import Median, Scrape
from nornir_etcd.etcd.metrics import HEAP, PUT_BYTES, PUTS
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.leaf import apiserver_request
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.member_changes import member_changes, restored_quota_refusals, serving_refusals
from nornir_etcd.plan.start.verdict import TrialResult, start_fault
from nornir_etcd.plan.step import Plan, steps
from tests.mentions import Mentions
from tests.unit.builders import NOW, authority, deployed, make_cluster, pair
from tests.unit.checks.seen import findings
from tests.unit.plan.apiservers import BALANCER, OWN, with_apiservers
from tests.unit.plan.starts import HOST, Started
from tests.unit.refused import Refused

MIB = 2**20
ALL = "master-1, master-2, master-3"
MODES = ["manifest", "systemd"]
QUOTA = "--quota-backend-bytes=2147483648"
RSA = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
ECDSA = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"


class Change:
    """A healthy cluster, and the definitions that a plan would give it."""

    def __init__(self, *servers, **settings):
        self.world = with_apiservers(deployed(**settings), *servers)
        self.seen = self.world.seen
        self.cluster = self.world.cluster
        self.definitions = dict(self.world.expected)

    def edit(self, old, new):
        assert all(old in text for text in self.definitions.values())
        self.definitions = {name: text.replace(old, new) for name, text in self.definitions.items()}
        return self

    def add(self, *flags):
        return self.edit("    - etcd\n", "    - etcd\n" + "".join(f"    - --{flag}\n" for flag in flags))

    def deploy(self):
        """Let the hosts run with the definitions so far."""
        for member in self.cluster.members:
            self.put(member.name, layout(member.settings).definition, self.definitions[member.name])
        return self

    def put(self, name, path, text):
        self.seen.hosts[name] = replace(self.seen.hosts[name], texts=self.seen.hosts[name].texts | {path: text})

    def measure(self, *, size=0, **metrics):
        for name, endpoint in self.seen.endpoints.items():
            status = endpoint.status._replace(db_size=size or endpoint.status.db_size)
            self.seen.endpoints[name] = endpoint._replace(status=status, metrics=endpoint.metrics._replace(**metrics))
        return self

    @property
    def state(self):
        return cluster_state(self.cluster, self.seen)

    @property
    def desired(self):
        return DesiredState(self.cluster, self.definitions, self.world.names, NOW)

    def refusals(self, *actions):
        waves = tuple(steps(self.cluster.members, action, "") for action in actions or [Action.REPLACE_MANIFEST])
        changes = member_changes(Plan(waves), self.desired, self.state)
        return serving_refusals(changes, self.state, self.world.store.client.certificate)


def refused(*parts, hosts=ALL):
    return (Refused("plan.stops_serving", hosts, *parts),)


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize(
    ("present", "size", "planned", "is_refused"),
    [
        (2048, 300, 256, True),
        (2048, 300, 301, True),  # One large write would raise the alarm.
        (2048, 300, 320, False),
        (100, 300, 200, False),  # It is still too small, but no worse.
        (100, 300, 100, False),
        (100, 300, 99, True),
        (-1, 300, 256, True),
        (2048, 300, -1, False),
        (8192, 3000, 0, True),  # etcd takes 0 for its default of 2 GiB.
        (2048, 0, 1, False),
    ],
)
def test_a_lower_quota_must_leave_the_database_room(mode, present, size, planned, is_refused):
    change = Change(etcd_deploy_mode=mode).measure(size=size * MIB, quota=present * MIB)
    change.edit(QUOTA, f"--quota-backend-bytes={planned * MIB}")
    assert change.refusals() == (refused("reject all writes") if is_refused else ())


def test_a_template_without_the_flag_falls_back_to_the_default_of_etcd():
    change = Change(etcd_quota_backend_bytes="8Gi").measure(size=3000 * MIB)
    change.edit("--quota-backend-bytes=8589934592", "--log-level=info")
    assert change.refusals() == refused(2**31, "template")


def test_a_restore_is_judged_by_the_backup_and_by_the_files_that_will_start_etcd():
    change = Change().measure(size=300 * MIB).edit(QUOTA, f"--quota-backend-bytes={100 * MIB}")
    assert change.refusals(Action.START_RESTORED_MEMBER, Action.COMPARE_DATA) == ()
    assert list(restored_quota_refusals("backup", MIB, change.desired, change.state)) == []
    change.cluster = make_cluster(etcd_preset="kubeadm", etcd_quota_backend_bytes="8Gi")
    change.edit(f"={100 * MIB}", f"={8192 * MIB}")
    refusals = restored_quota_refusals("backup", 3000 * MIB, change.desired, change.state)
    assert list(refusals) == [Refused("restore.quota", "example", 2**31, "`nornir-etcd deploy` first")]


def test_a_member_is_not_stopped_if_its_edited_files_would_stop_all_writes():
    started = Started()
    started.edit(QUOTA, "--quota-backend-bytes=4096")
    fault = start_fault(started.state.member(HOST), started.state, "machine", trial=TrialResult())
    assert str(fault) == Mentions("reject all writes", started.paths.definition)


def test_verify_does_not_advise_a_deploy_that_would_be_refused():
    change = Change().measure(size=300 * MIB)
    change.world.want(etcd_quota_backend_bytes="100Mi")
    drift = findings(change.world, change.seen)["manifest.drift", HOST]
    assert drift.remedy == Mentions(f"set etcd_quota_backend_bytes to {2**31}")


@pytest.mark.parametrize(
    ("flag", "servers", "average", "cause"),
    [
        ("max-txn-ops=0", (), 0, "every transaction"),
        ("max-txn-ops=1", (OWN,), 0, ""),
        ("max-request-bytes=0", (), 0, "lock"),
        ("max-request-bytes=1536", (), 200, ""),
        ("max-request-bytes=1536", (OWN,), 200, "API servers"),
        ("max-request-bytes=100000", (), 500_000, "500000 bytes on average"),
        ("max-request-bytes=1000000", (OWN,), 500_000, ""),
    ],
)
def test_a_lower_limit_for_requests_must_admit_the_usual_writes(flag, servers, average, cause):
    change = Change(*servers).measure(scrape=Scrape({}, {}, gauges={PUTS: 10, PUT_BYTES: 10 * average})).add(flag)
    assert change.refusals() == (refused(cause) if cause else ())
    assert change.deploy().refusals() == ()


@pytest.mark.parametrize(
    ("near", "samples", "is_refused"), [((), 100, True), ((), 5, False), (("master-1", "master-2"), 100, False)]
)
def test_some_voter_must_hear_from_a_quorum_within_the_election_timeout(near, samples, is_refused):
    change = Change().edit("--election-timeout=1000", "--election-timeout=100")
    for name, endpoint in change.seen.endpoints.items():
        peers = [info for info in change.state.voters if info.name != name]
        trips = {f"{info.id:x}": Median(0.001 if {name, info.name} == {*near} else 0.15, samples) for info in peers}
        change.seen.endpoints[name] = endpoint._replace(metrics=endpoint.metrics._replace(peer_round_trip=trips))
    assert change.refusals() == (refused("150 ms", "to 1000") if is_refused else ())


@pytest.mark.parametrize(("heap", "is_refused"), [(300, True), (100, False), (0, False)])
@pytest.mark.parametrize(
    ("mode", "old", "new"),
    [
        ("manifest", "    resources:\n", "    resources:\n      limits: {memory: 256Mi}\n"),
        ("systemd", "Restart=always\n", "Restart=always\nMemoryMax=256M\n"),
    ],
)
def test_a_new_memory_limit_must_be_above_the_heap(mode, old, new, heap, is_refused):
    change = Change(etcd_deploy_mode=mode).measure(scrape=Scrape({}, {}, gauges={HEAP: heap * MIB})).edit(old, new)
    assert change.refusals() == (refused("kill", 256 * MIB) if is_refused else ())
    assert change.deploy().refusals() == ()


def test_a_member_keeps_listening_where_an_api_server_connects():
    def without_loopback(*servers):
        return Change(*servers).edit(f"--listen-client-urls={OWN},", "--listen-client-urls=").refusals()

    assert without_loopback() == ()
    assert without_loopback("", OWN) == refused(OWN, "API server on master-2", "template", hosts="master-2")
    change = Change(OWN).edit(f"--listen-client-urls={OWN},", "--listen-client-urls=https://0.0.0.0:2379,")
    assert change.refusals() == ()


@pytest.mark.parametrize(
    ("old", "new"), [("--listen-metrics-urls=http://127.0.0.1:2381", "--log-level=info"), ("port: 2381", "port: 2399")]
)
def test_a_member_keeps_listening_where_the_kubelet_probes_it(old, new):
    assert Change().edit(old, new).refusals() == refused("probe")
    assert Change().edit("2381", "2399").refusals() == ()


def test_allowed_names_must_include_every_peer_and_every_known_client():
    assert Change().add("peer-cert-allowed-cn=master-1,master-2,master-3").refusals() == ()
    refusals = Change().add("peer-cert-allowed-cn=master-1,master-2").refusals()
    assert refusals == refused("certificate of master-3", hosts="master-1, master-2")
    change = Change(OWN).add("client-cert-allowed-hostname=a.example")
    assert change.refusals() == refused("the controller")
    named = pair(authority(), apiserver_request().with_names(["a.example"]))
    change.world.store = change.world.store._replace(client=named)
    assert change.refusals() == ()
    path = change.seen.hosts["master-1"].apiserver.manifest.files["etcd-certfile"]
    change.put("master-1", path, change.world.store.apiservers["master-1"].certificate.decode())
    assert change.refusals() == refused("API server on master-1", hosts="master-1")


def test_a_cipher_suite_must_fit_the_key_unless_tls_1_3_is_allowed():
    assert Change().add(f"cipher-suites={RSA}").refusals() == ()
    assert Change().add(f"cipher-suites={RSA}", "tls-max-version=TLS1.2").refusals() == refused("ecdsa-p256")
    change = Change().add(f"cipher-suites={ECDSA}", "tls-max-version=TLS1.2")
    assert change.refusals() == ()
    change.deploy().cluster = make_cluster(etcd_key_type="rsa-2048")
    assert change.refusals(Action.ISSUE_CERTIFICATE) == refused("set etcd_key_type to ecdsa-p256")


def test_a_restarted_member_must_share_a_version_of_tls_with_those_that_follow():
    change = Change().add("tls-max-version=TLS1.2").deploy().edit("--tls-max-version=TLS1.2", "--log-level=info")
    assert change.refusals() == ()
    change.edit("--tls-min-version=TLS1.2", "--tls-min-version=TLS1.3")
    assert change.refusals() == refused("in common", "first allow both")
    assert change.refusals(Action.START_RESTORED_MEMBER) == ()


@pytest.mark.parametrize(("servers", "is_refused"), [(BALANCER, True), (OWN, False)])
def test_a_renewal_keeps_the_name_that_an_api_server_uses(servers, is_refused):
    change = Change(servers, etcd_extra_sans=("etcd.example.org",))
    assert change.refusals(Action.ISSUE_CERTIFICATE) == ()
    change.cluster = make_cluster()
    expected = refused("add etcd.example.org to etcd_extra_sans") if is_refused else ()
    assert change.refusals(Action.ISSUE_CERTIFICATE) == expected
