"""Certificates of clusters that others built: which are renewed, what stays, and who else needs the same file."""

from __future__ import annotations

from datetime import timedelta
from unittest.mock import ANY

import pytest

from nornir_etcd.model.paths import key_beside
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates import copies
from nornir_etcd.plan.desired import Renewal
from tests.mentions import Mentions
from tests.unit.builders import NOW
from tests.unit.plan.others import HOSTS, PKI, SSL, Others, certificate, kubeadms, kubesprays
from tests.unit.refused import Refused

ALL = Renewal(force=True)
SERVER = f"{PKI}/etcd/server.crt"
NAMES = (SERVER, f"{PKI}/etcd/peer.crt", f"{PKI}/etcd/healthcheck-client.crt", f"{PKI}/apiserver-etcd-client.crt")


def ids(found: Others, renewal: Renewal = Renewal()) -> list[str]:  # noqa: B008 - it is immutable
    planned = found.plan(renewal)
    assert not planned.refusals
    return [step.id for step in (*planned.issue, *planned.place)]


@pytest.mark.parametrize("made", [kubeadms, kubesprays])
def test_nothing_is_renewed_that_is_valid_for_long(made: type[Others]) -> None:
    assert not ids(made())


def test_a_renewed_certificate_is_the_found_one_with_a_new_key_and_new_dates() -> None:
    found = kubeadms(age=350)
    assert ids(found) == [f"{host}/{step}" for step in ("issue-certificate", "place-files") for host in HOSTS]
    before = {(host, path): found.info(host, path) for host in HOSTS for path in NAMES}
    found.issue()
    found.place()
    for (host, path), old in before.items():
        new = found.info(host, path)
        changes = ("serial", "not_before", "not_after", "fingerprint")
        kept = {name: getattr(old, name) for name in ("serial", "fingerprint", "not_before", "not_after")}
        assert new._replace(**kept) == old
        assert all(getattr(new, name) != getattr(old, name) for name in changes)
        assert new.not_after == NOW + timedelta(days=365)
    assert not ids(found)


def test_certificates_that_begin_with_their_ca_are_still_valid_for_a_year() -> None:
    found = kubeadms(age=350, begins_with_ca=True)
    found.issue()
    found.place()
    assert found.info("node1", SERVER).not_after == NOW + timedelta(days=365)
    later = kubeadms(age=0, begins_with_ca=True)  # kubeadm has renewed them after us
    later.store = later.store._replace(leaves=found.store.leaves)
    assert not ids(later)


@pytest.mark.parametrize(("days", "renewed"), [(0, False), (10, True)])
def test_the_controllers_certificate_is_renewed_only_if_a_new_one_is_valid_longer(days: int, *, renewed: bool) -> None:
    found = kubeadms()
    end = found.ca.certificate.not_valid_after_utc
    client = certificate(found.ca, "nornir-etcd", begins=NOW, ends=end - timedelta(days=days))
    found.store = found.store._replace(client=Pair(client.certificate_pem, client.key_pem))
    issue = found.plan(now=end - timedelta(days=20)).issue
    assert any(step.id == "controller/issue-client" for step in issue) == renewed


def test_an_interrupted_renewal_continues_with_the_same_certificates() -> None:
    found = kubeadms(age=350)
    found.issue()
    assert ids(found) == [f"{host}/place-files" for host in HOSTS]
    found.place("node1")
    assert ids(found) == ["node2/place-files", "node3/place-files"]
    key = f"{PKI}/etcd/server.key"
    found.place()
    found.files["node3"][key] = found.files["node1"][key]  # a crash between two renames leaves a key without its leaf
    assert ids(found) == ["node3/place-files"]


def test_what_another_tool_has_renewed_since_stays() -> None:
    found = kubeadms(age=350)
    found.issue()
    found.place()
    newer = kubeadms(age=-1, ca=found.ca)
    found.files["node2"] = newer.files["node2"]
    planned = found.plan(now=NOW + timedelta(days=2))
    assert (planned.issue, planned.place) == ((), ())


def test_kubesprays_copies_stay_the_same_on_all_hosts() -> None:
    found = kubesprays()
    planned = found.plan(ALL)
    assert [step.host for step in planned.issue] == ["", *HOSTS]
    assert len(planned.notes) == 1, planned.notes
    assert planned.notes[0] == Mentions("worker1", "inventory", "kubespray")
    before = dict(found.files["node1"])
    found.issue(ALL, now=NOW + timedelta(days=1))
    found.place()
    assert found.files["node1"] == found.files["node2"] == found.files["node3"]
    changed = {path for path, content in found.files["node1"].items() if content != before[path]}
    assert changed == {path for path in before if "worker1" not in path and "/ca" not in path}
    member = found.info("node1", f"{SSL}/member-node2.pem")
    assert (member.subject, member.usages) == ("etcd-member-node2", ("serverAuth", "clientAuth"))
    assert member.not_after == describe(found.ca.pem).not_after  # a hundred years, and never longer than its CA


def test_a_copy_that_the_selection_leaves_out_is_refused() -> None:
    planned = kubesprays().plan(ALL, scope=["node1"])
    assert planned.refusals
    assert all(refusal == Refused("selection.partial", ANY, "node2, node3") for refusal in planned.refusals)
    assert not kubeadms().plan(ALL, scope=["node1"]).refusals


def test_without_the_cas_key_one_line_names_its_expected_path() -> None:
    found = kubeadms(age=350)
    found.store = found.store._replace(ca=Pair(found.ca.pem))
    (refusal,) = found.plan().refusals
    assert refusal == Refused(
        "ca.no_key", "example", "'etcd-ca'", "certs/example/ca-key.pem", "`kubeadm certs renew all`"
    )
    other = kubeadms()
    found.store = other.store
    (refusal,) = found.plan().refusals
    assert refusal == Refused("ca.other", "example", "'etcd-ca'", "certs/example", "another CA")


def test_the_inventory_decides_how_long_and_for_which_names() -> None:
    found = kubeadms()
    found.hosts = {
        name: data | {"etcd_cert_days": 90, "etcd_extra_sans": ["etcd.lan"]} for name, data in found.hosts.items()
    }
    (first, *_) = found.plan().issue
    assert first.reason == f"{SERVER}, {NAMES[1]}: lacks the name etcd.lan"
    found.issue()
    found.place()
    server = found.info("node1", SERVER)
    assert "etcd.lan" in server.dns_names
    assert server.not_after == NOW + timedelta(days=90)
    assert not ids(found)


def test_a_new_host_gets_what_its_siblings_have() -> None:
    found = kubeadms()
    found.files["node3"] = {}
    assert ids(found) == ["node3/issue-certificate", "node3/place-files"]
    found.issue()
    found.place()
    server = found.info("node3", SERVER)
    assert (server.subject, server.dns_names) == ("node3", ("node3", "localhost"))
    assert server.ip_addresses == ("192.0.2.13", "127.0.0.1", "::1")
    client = found.info("node3", f"{PKI}/etcd/healthcheck-client.crt")
    assert (client.subject, client.usages) == ("kube-etcd-healthcheck-client", ("clientAuth",))


def test_a_new_host_of_kubesprays_gets_its_own_certificates_and_the_others_their_copies() -> None:
    found = kubesprays()
    found.files["node3"] = {}
    (step,) = found.plan(scope=["node3"]).issue
    assert "member-node3.pem" in step.reason
    assert step.reason.endswith(": missing on node3")
    assert [step.host for step in found.plan(scope=["node3"]).place] == list(HOSTS)
    found.issue()
    found.place()
    for path in (f"{SSL}/member-node3.pem", f"{SSL}/admin-node3.pem", f"{SSL}/node-node3-key.pem"):
        assert found.files["node1"][path] == found.files["node2"][path] == found.files["node3"][path]
    assert f"{SSL}/member-node1.pem" not in found.files["node3"]  # its key is not known here


@pytest.mark.parametrize(("made", "key"), [(kubeadms, f"{PKI}/etcd/ca.key"), (kubesprays, f"{SSL}/ca-key.pem")])
def test_a_new_host_gets_the_cas_key_that_the_others_have(made: type[Others], key: str) -> None:
    """Kubespray makes a new CA if the first host of its group lacks it."""
    found = made()
    found.files["node3"] = {}
    assert f"{key} is absent" in found.plan().place[-1].reason
    del found.files["node1"][key], found.files["node2"][key]
    assert key not in found.plan().place[-1].reason, "they have taken it away"


def test_a_host_of_kubesprays_that_lacks_the_cas_key_gets_it_later() -> None:
    """Earlier releases added hosts without it. Who has kubeadm's cluster may have taken it away."""
    found = kubesprays()
    del found.files["node3"][f"{SSL}/ca-key.pem"]
    assert [(step.host, step.reason) for step in found.plan().place] == [("node3", f"{SSL}/ca-key.pem is absent")]
    found = kubeadms()
    del found.files["node3"][f"{PKI}/etcd/ca.key"]
    assert not found.plan().place


def test_a_host_with_another_name_gets_files_with_its_name() -> None:
    found = kubesprays()
    found.hosts["node4"] = found.hosts["node1"]
    found.issue()
    found.place()
    assert sorted(found.files["node4"]) == [
        f"{SSL}/{kind}-node4{end}" for kind in ("admin", "member", "node") for end in ("-key.pem", ".pem")
    ]
    member = found.info("node4", f"{SSL}/member-node4.pem")
    assert (member.subject, member.is_valid_for("192.0.2.14"), member.is_valid_for("node4")) == (
        "etcd-member-node4",
        True,
        True,
    )


def test_no_cluster_is_built_in_the_name_of_another_tool() -> None:
    found = kubeadms()
    found.files = {host: {} for host in HOSTS}
    planned = found.plan()
    assert not (*planned.issue, *planned.place)
    (refusal,) = planned.refusals
    assert refusal == Refused("cluster.absent", "example", "etcd_preset", "'kubeadm'")


def test_files_that_are_named_after_their_host_are_not_taken_for_kubesprays() -> None:
    found = kubeadms(hosts=("node-1", "node-2"))
    for host in found.hosts:
        path = f"/etc/etcd/{host}.pem"
        found.hosts[host] = {
            "etcd_preset": "found",
            "etcd_server_certificate": path,
            "etcd_server_key": key_beside(path),
            "etcd_peer_certificate": path,
            "etcd_peer_key": key_beside(path),
            "etcd_trusted_ca": f"{PKI}/etcd/ca.crt",
        }
        found.files[host] |= {path: found.files[host][SERVER], key_beside(path): b"key"}
    planned = found.plan(ALL)
    assert not planned.notes
    assert [step.host for step in planned.issue] == ["", "node-1", "node-2"]


def test_a_host_with_another_address_gets_certificates_with_that_one_instead(monkeypatch: pytest.MonkeyPatch) -> None:
    found = kubeadms()
    found.hosts["node2"] |= {"etcd_address": "192.0.2.99"}
    moved = {"node2": {"192.0.2.12": "192.0.2.99"}}
    monkeypatch.setattr(copies, "lost_addresses", lambda member: moved.get(member.name, {}))
    assert ids(found) == ["node2/issue-certificate", "node2/place-files"]
    found.issue()
    found.place()
    assert set(found.info("node2", SERVER).ip_addresses) == {"192.0.2.99", "127.0.0.1", "::1"}
    assert not ids(found)


@pytest.mark.parametrize("variables", [{}, {"etcd_client_certificates": []}], ids=["fixed list", "no list"])
@pytest.mark.parametrize("leaving", [{}, {"node3": {"etcd_member": "absent"}}], ids=["deleted", "absent"])
def test_certificates_follow_a_replaced_host(variables: dict[str, object], leaving: dict[str, dict[str, str]]) -> None:
    found = kubesprays(workers=())
    found.issue(ALL)
    found.place()
    settings = found.hosts["node1"] | variables
    found.hosts = dict.fromkeys(("node1", "node2", "node4"), settings)
    found.hosts |= {name: settings | data for name, data in leaving.items()}
    found.issue()
    found.place()
    before = dict(found.files["node4"])
    assert {f"{SSL}/admin-node4.pem", f"{SSL}/node-node4.pem", f"{SSL}/member-node1.pem"} <= before.keys()
    assert not [path for path in before if "node3" in path]
    found.files["node4"][f"{SSL}/ca.pem"] = found.ca.pem
    assert not found.plan(ALL).notes
    found.issue(ALL, now=NOW + timedelta(days=1))
    found.place()
    assert all(found.files["node4"][path] != content for path, content in before.items())
