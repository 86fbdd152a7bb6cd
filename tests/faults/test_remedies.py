"""Each fault in each kind of cluster: the printed advice removes it within three commands, or names work for a person.

The faults of one kind follow each other on one cluster, which also shows that each repair has left it whole.
Questions are answered with yes, and no command may advise itself. remedies.py has the test or reason for each finding.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.certificate import describe
from tests.contract.releases import newer_patch
from tests.faults.advice import NeedsPerson, follow, problems
from tests.faults.any_cluster import KINDS, AnyCluster, key_pem, new_key, signed
from tests.faults.faults import NODES

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

NODE = "node-2"
OTHERS = KINDS[1:]
PODS = ("ours", "kubeadm")
SERVICES = ("kubespray", "systemd")


class Fault(NamedTuple):
    make: Callable[[AnyCluster], object]
    codes: set[str]
    kinds: tuple[str, ...]
    person: dict[str, str]


FAULTS: dict[str, Fault] = {}


def fault(*codes: str, kinds: tuple[str, ...] = KINDS, **person: str):
    """Register a fault with codes that it raises. `person` has words of the last advice, by kind or for `others`."""
    person |= dict.fromkeys(OTHERS, person.pop("others")) if "others" in person else {}

    def register(make):
        FAULTS[make.__name__] = Fault(make, set(codes), kinds, person)
        return make

    return register


@fault("cert.files")
def key_does_not_fit(cluster):
    cluster.write(NODE, cluster.paths[NODE].key, key_pem(new_key()))


@fault("cert.files", kinds=("kubeadm", "systemd"))
def peer_key_does_not_fit(cluster):
    cluster.write(NODE, cluster.paths[NODE].peer_key, key_pem(new_key()))


@fault("cert.files")
def key_is_missing(cluster):
    cluster.run(NODE, f"rm $(readlink -f {cluster.paths[NODE].key})")


@fault("cert.files")
def certificate_is_cut_short(cluster):
    cluster.run(NODE, f"truncate -s 300 {cluster.paths[NODE].certificate}")


@fault("cert.files", "container.down")
def member_does_not_start_with_its_key(cluster):
    cluster.stop(NODE)
    key_does_not_fit(cluster)
    cluster.start(NODE)


@fault("cert.files", kinds=("kubeadm", "systemd"))
def key_of_a_client_does_not_fit(cluster):
    cluster.write(NODE, f"{cluster.paths[NODE].etcd}/healthcheck-client.key", key_pem(new_key()))


@fault("cert.files")
def ca_file_is_missing(cluster):
    cluster.run(NODE, f"rm $(readlink -f {cluster.paths[NODE].trusted_ca})")


@fault("cert.chain", "ca.unequal")
def ca_file_has_another_ca(cluster):
    other = make_authority("other", now=datetime.now(tz=UTC))
    cluster.write(NODE, cluster.paths[NODE].trusted_ca, other.pem)


def _only_for_servers(cluster, path):
    usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH])
    cluster.reissue(NODE, path, without=[x509.ExtendedKeyUsage], extra=[usage])


@fault("cert.usages")
def server_certificate_lacks_client_auth(cluster):
    _only_for_servers(cluster, cluster.paths[NODE].certificate)


@fault("cert.usages", kinds=("kubeadm", "systemd"))
def peer_certificate_lacks_client_auth(cluster):
    _only_for_servers(cluster, cluster.paths[NODE].peer_certificate)


@fault("cert.sans")
def certificate_lacks_the_address(cluster):
    names = x509.SubjectAlternativeName([x509.DNSName("etcd.example")])
    cluster.reissue(NODE, cluster.paths[NODE].certificate, without=[x509.SubjectAlternativeName], extra=[names])


@fault("cert.chain")
def certificate_is_of_another_ca(cluster):
    issuer = x509.Name.from_rfc4514_string("CN=other")
    cluster.reissue(NODE, cluster.paths[NODE].certificate, new_key(), issuer=issuer)


@fault("cert.shared")
def certificate_is_that_of_another_member(cluster):
    theirs = cluster.paths["node-1"]
    cluster.write(NODE, cluster.paths[NODE].certificate, cluster.read("node-1", theirs.certificate))
    cluster.write(NODE, cluster.paths[NODE].key, cluster.read("node-1", theirs.key))


@fault("cert.expiring")
def certificate_has_a_short_life(cluster):
    cluster.reissue(NODE, cluster.paths[NODE].certificate, days=(0, 10))


@fault("cert.expiring")
def all_certificates_have_expired(cluster):
    for node in NODES:
        for path in {cluster.paths[node].certificate, cluster.paths[node].peer_certificate}:
            cluster.reissue(node, path, days=(-366, -1))


@fault("cert.expiring")
def certificate_is_not_valid_yet(cluster):
    cluster.reissue(NODE, cluster.paths[NODE].certificate, days=(2, 365))


def _reissue_controller(cluster, signer, **changes):
    path = cluster.store / "client.pem"
    present = x509.load_pem_x509_certificate(path.read_bytes())
    path.write_bytes(signed(present, present.public_key(), signer, **changes))


@fault("cert.controller")
def certificate_of_the_controller_has_expired(cluster):
    _reissue_controller(cluster, cluster.ca_key, days=(-366, -1))


@fault("cert.controller")
def certificate_of_the_controller_is_of_another_ca(cluster):
    _reissue_controller(cluster, new_key())


@fault("cert.expiring", kinds=OTHERS)
def certificate_is_a_link_of_another_user(cluster):
    path = cluster.paths[NODE].certificate
    cluster.reissue(NODE, path, days=(-355, 10))
    cluster.run(NODE, f"mv {path} {path}.real && ln -s {path}.real {path} && chown -h nobody {path}")


@fault("ca.expiring")
def ca_has_expired(cluster):
    cluster.set_ca_days((-3650, -1))
    for node in NODES:
        cluster.stop(node)
    for node in NODES:
        cluster.start(node)


@fault("ca.expiring")
def ca_and_all_certificates_have_expired(cluster):
    all_certificates_have_expired(cluster)
    _reissue_controller(cluster, cluster.ca_key, days=(-366, -1))
    ca_has_expired(cluster)


@fault("file.mode")
def key_is_readable_by_all(cluster):
    cluster.run(NODE, f"chmod 644 {cluster.paths[NODE].key}; chmod 755 {cluster.paths[NODE].etcd} /etc/ssl/etcd || :")


@fault("member.stuck")
def process_is_stopped(cluster):
    cluster.run(NODE, "pkill -STOP -x etcd")


@fault("container.down")
def member_is_stopped(cluster):
    cluster.stop(NODE)


@fault("host.boot", kinds=SERVICES)
def unit_is_disabled(cluster):
    cluster.run(NODE, "systemctl disable etcd")


@fault("manifests.leftover", kinds=PODS)
def copy_of_the_manifest_is_left(cluster):
    definition = cluster.paths[NODE].definition
    cluster.run(NODE, f"sed 's/^/# /' {definition} >{definition}.bak")


@fault("flags.unequal")
def flag_was_changed_on_one_host(cluster):
    cluster.edit(NODE, r"s/(snapshot.count=)[0-9]+/\15000/I")
    cluster.until(NODE, "get x")


@fault("member.client_urls", others="set --advertise-client-urls")
def client_url_is_on_loopback(cluster):
    cluster.edit(NODE, r's#(advertise.client.urls=)[^ "]*#\1https://127.0.0.1:2379#I')
    cluster.until(NODE, "get x")


@fault("member.unexpected")
def learner_was_left_behind(cluster):
    cluster.until(NODE, "member add ghost --learner --peer-urls=https://10.77.0.99:2380")


@fault("member.missing")
def member_was_removed(cluster):
    listed = f"{cluster.etcdctl('node-1')} member list | grep {cluster.lab.node(NODE).address}: | cut -d, -f1"
    cluster.until("node-1", f"member remove $({listed})")
    cluster.run(NODE, "sleep 3")


@fault("member.data")
def data_is_lost(cluster):
    cluster.stop(NODE)
    cluster.run(NODE, f"rm -r {cluster.paths[NODE].guard}")


@fault("container.down")
def data_is_damaged(cluster):
    cluster.stop(NODE)
    newest = f"$(ls {cluster.paths[NODE].guard}/wal/*.wal | tail -1)"
    cluster.run(NODE, f"head -c 200 /dev/urandom | dd of={newest} bs=1 seek=300 conv=notrunc")
    cluster.start(NODE)


@fault("cluster.quorum")
def two_members_are_stopped(cluster):
    cluster.stop("node-1")
    cluster.stop(NODE)


@fault(kubeadm="which data is right")
def two_members_have_lost_their_data(cluster):
    """With kubeadm's flags, the first member then begins a new cluster of its own."""
    two_members_are_stopped(cluster)
    for node in ("node-1", NODE):
        cluster.run(node, f"rm -r {cluster.paths[node].guard}")
        cluster.start(node)


@fault("version.skew")
def member_has_another_release(cluster):
    cluster.install(NODE, newer_patch())


@fault("ca.expiring", others="replace it while it is valid")
def certificates_end_with_their_ca(cluster):
    for node in NODES:
        cluster.reissue(node, cluster.paths[node].certificate, days=(-345, 21))
    cluster.set_ca_days((-3630, 20))


@fault("ca.expiring", **dict.fromkeys(KINDS, "openssl x509"))
def ca_has_expired_and_its_key_is_lost(cluster):
    ca_has_expired(cluster)
    (cluster.ca_folder / "ca-key.pem").unlink()


@fault("cert.expiring", kinds=OTHERS, others="copy it there")
def certificate_is_due_and_the_key_of_the_ca_is_lost(cluster):
    certificate_has_a_short_life(cluster)
    (cluster.ca_folder / "ca-key.pem").unlink()
    for path in cluster.store.glob("members/*"):
        path.unlink()


CASES = [(kind, name) for kind in KINDS for name, fault in FAULTS.items() if kind in fault.kinds]
REPAIRED: dict[str, AnyCluster] = {}
"""The cluster that the last test has left healthy, by its kind."""
LASTING = {"member_has_another_release", "two_members_are_stopped"}
"""The repair of these faults leaves another release, or another manifest than kubeadm's on the first member."""


@pytest.mark.parametrize(("kind", "name"), CASES)
def test_the_advice_removes_a_fault(
    etcd_lab: Lab, tmp_path_factory: pytest.TempPathFactory, kind: str, name: str
) -> None:
    cluster = REPAIRED.pop(kind, None)
    REPAIRED.clear()
    if cluster is None or cluster.lab is not etcd_lab:
        cluster = AnyCluster(wipe_hosts(etcd_lab), kind, tmp_path_factory.mktemp(kind))
        assert problems(cluster.workspace.run("verify")) == []
        cluster.until("node-1", "put kept value")
    fault = FAULTS[name]
    fault.make(cluster)
    run = cluster.workspace.run("verify")
    assert fault.codes <= {code for _, code, _ in run.amiss}, run.out

    if kind in fault.person:
        with pytest.raises(NeedsPerson, match=fault.person[kind]):
            print(run.out, follow(cluster.workspace, run))  # noqa: T201 - pytest adds it to a failure
        return
    print(run.out, follow(cluster.workspace, run))  # noqa: T201 - it shows with `pytest -rP`
    for node in NODES:
        assert cluster.run(node, f"{cluster.etcdctl(node)} get kept --print-value-only") == "value\n"
    served = describe(cluster.read(NODE, cluster.paths[NODE].certificate))
    assert kind == "kubespray" or not served.is_valid_for(etcd_lab.node("node-1").address)
    if name not in LASTING:
        REPAIRED[kind] = cluster
