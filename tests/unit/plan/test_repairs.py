"""Whatever flaw a certificate of another tool has, its renewal has none, and keeps what was right."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest
from cryptography.hazmat.primitives.serialization import Encoding
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.certificate import trust_anchors
from nornir_etcd.pki.expired_ca import has_expired_ca, sign_again, with_newest_versions
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates.expired_ca import CaCopies, plan_signing
from nornir_etcd.plan.certificates.judgement import judge, port_needs, verifying_cas
from nornir_etcd.plan.desired import Attended
from tests.mentions import Mentions
from tests.unit.builders import NOW
from tests.unit.commands import CERTS, desired_by
from tests.unit.plan.others import HOSTS, PKI, Others, certificate, kubeadms

SERVER = f"{PKI}/etcd/server.crt"
DAY = timedelta(days=1)
NAMES = ("node2", "192.0.2.12", "localhost", "127.0.0.1", "etcd.example.com", "198.51.100.7")
OTHER_CA = make_authority("other", now=NOW - 9 * DAY)


def flaws(found: Others) -> list[str]:
    member = found.state().member("node2")
    needs = port_needs(member, "client", verifying_cas(member, "client", found.ca.pem))
    return [flaw.kind for flaw in judge(member, SERVER, needs, NOW)]


@given(
    names=st.lists(st.sampled_from(NAMES), unique=True),
    usages=st.lists(st.sampled_from(["serverAuth", "clientAuth"]), unique=True, min_size=1),
    is_foreign=st.booleans(),
    days=st.sampled_from([10, 30, 31, 365]),
)
def test_a_renewal_is_planned_for_each_flaw_and_removes_it(names, usages, is_foreign, days) -> None:
    found = kubeadms()
    signer = OTHER_CA if is_foreign else found.ca
    found.put(
        "node2", SERVER, certificate(signer, "node2", begins=NOW, ends=NOW + days * DAY, sans=names, usages=usages)
    )
    assert bool(found.plan().issue) == bool(flaws(found) or days < 30)

    found.issue()
    found.place()
    renewed = found.info("node2", SERVER)
    assert (flaws(found), found.plan().issue) == ([], ())
    assert all(map(renewed.is_valid_for, names))
    assert all(map(renewed.allows, usages))


def expired() -> Others:
    return kubeadms(ca=make_authority("etcd-ca", days=1000, now=NOW - 1001 * DAY))


def signing(found: Others, *inputs: object):
    state = found.state()
    desired = desired_by(CERTS, state.cluster, {}, frozenset(HOSTS), NOW)._replace(inputs=inputs)
    return plan_signing(desired, state, found.store)


def test_a_ca_that_is_signed_again_verifies_its_certificates_and_replaces_only_itself() -> None:
    found = expired()
    new = sign_again(found.ca.certificate, found.ca.key, days=10, now=NOW)
    bundle = with_newest_versions(OTHER_CA.pem + found.ca.pem, [new], NOW)
    assert bundle == OTHER_CA.pem + new.public_bytes(Encoding.PEM)
    assert (has_expired_ca(found.ca.pem, NOW), has_expired_ca(bundle, NOW)) == (True, False)
    assert trust_anchors(found.files["node1"][SERVER], bundle)
    with pytest.raises(PkiError, match="does not match"):
        sign_again(found.ca.certificate, keys.make_key("ecdsa-p256"), days=10, now=NOW)


def test_only_a_person_may_have_a_ca_signed_again_and_is_asked_first() -> None:
    assert signing(kubeadms(), Attended()) is None
    assert [refusal.code for refusal in signing(expired()).refusals] == ["ca.expired"]
    planned = signing(expired(), Attended())
    assert ([step.action for step in planned.steps], len(planned.consents)) == (["renew-ca"], 1)


def test_a_ca_that_kubernetes_uses_too_or_that_lacks_its_key_gets_the_steps() -> None:
    keyless = expired()
    keyless.store = keyless.store._replace(ca=replace(keyless.store.ca, key=None))
    shared = CaCopies({"node1": (f"{PKI}/ca.crt", f"{PKI}/etcd/ca.crt")})
    for planned, cause in (
        (signing(keyless, Attended()), "its key"),
        (signing(expired(), Attended(), shared), "Kubernetes"),
    ):
        (refusal,) = planned.refusals
        assert (str(refusal), planned.steps) == (Mentions(cause, "openssl x509", "nornir-etcd certs"), ())


def test_a_ca_that_a_person_has_signed_again_is_installed_on_all_hosts() -> None:
    found = expired()
    new = sign_again(found.ca.certificate, found.ca.key, days=900, now=NOW).public_bytes(Encoding.PEM)
    found.store = found.store._replace(ca=Pair(new))
    assert signing(found, Attended()) is None
    assert [step.host for step in found.plan().place] == list(HOSTS)
