"""Issues certificates and saves them in the controller's folder."""

from datetime import UTC, datetime

from nornir.core.task import Result, Task

from nornir_etcd.apply.certificates.existing import renew_existing
from nornir_etcd.apply.installed import certificates_for
from nornir_etcd.apply.task_host import member_state
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.pki.authority import make_authority, make_intermediate
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.leaf import Leaf, LeafRequest
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.apiserver import certificates
from nornir_etcd.plan.certificates.choice import makes_intermediate
from nornir_etcd.plan.certificates.installed import installed_fingerprints
from nornir_etcd.plan.certificates.issue import (
    apiserver_renewal_reason,
    controller_request,
    leaf_request,
    member_renewal_reason,
)
from nornir_etcd.plan.desired import AS_DUE, Renewal
from nornir_etcd.signers.passphrase import ca_passphrase
from nornir_etcd.signers.sign import find_cfssl, sign
from nornir_etcd.signers.store import store_of

MAX_NAME_CHARACTERS = 40
"""Maximum characters of the cluster's name in its CA's common name, which is limited to 64 (RFC 5280, appendix A.1)."""


def make_ca(cluster: Cluster) -> None:
    """Create a CA for a cluster that has none.

    Raises:
        PkiError: a CA exists already, or the folder cannot be written.
    """
    settings = cluster.members[0].settings
    ca = make_authority(f"{cluster.name} CA", days=settings.etcd_ca_days, now=_now(), key_type=settings.etcd_key_type)
    store_of(cluster).write_authority(ca)


def make_client_certificate(cluster: Cluster) -> None:
    """Issue the controller's client certificate.

    Raises:
        PkiError: the certificate cannot be issued, or the folder cannot be written.
    """
    store = store_of(cluster)
    request = controller_request(cluster)
    if layout(cluster.members[0].settings).foreign and (current_pem := store.read().client.certificate):
        info = describe(current_pem)  # --client-cert-allowed-hostname may require the names of the current certificate.
        request = request.with_names((*info.dns_names, *info.ip_addresses))
    store.write_client(_sign(cluster, request))


def make_etcd_ca(cluster: Cluster, *, is_rotation: bool = False) -> None:
    """Create a CA for etcd alone: the first CA of a cluster without certificates, or the new CA of a rotation.

    Raises:
        PkiError: a rotation is already in progress, the cluster's CA is unusable, or the folder cannot be written.
    """
    name = f"etcd-{_now():%Y%m%dt%H%M%Sz}"
    common_name = f"{cluster.name[:MAX_NAME_CHARACTERS]} {name}"
    store = store_of(cluster)
    settings = cluster.members[0].settings
    days = settings.etcd_ca_days
    if makes_intermediate(settings, store.read()):
        issuer = store.authority(now=_now(), name=CLUSTER)
        ca = make_intermediate(issuer, common_name, days=days, now=_now(), key_type=settings.etcd_key_type)
    else:
        ca = make_authority(common_name, days=days, now=_now(), key_type=settings.etcd_key_type)
    store.add_authority(name, ca, is_rotation=is_rotation)


def issue_apiserver(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    renewal: Renewal = AS_DUE,
    dry_run: bool | None = None,
) -> Result:
    """Issue the client certificate of the host's API server if it is due. Does not change the host.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; the host is read again if not given.
        renewal: which certificates to renew early.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if a certificate was due; the diff has the reason.

    Raises:
        PkiError: the certificate cannot be issued, or the folder cannot be written.
        RemoteError: the host could not be read.
    """
    member = member_state(task, cluster, observation)
    reason = apiserver_renewal_reason(member, certificates_for(member, cluster, observation), _now(), renewal)
    if reason and not task.is_dry_run(dry_run):
        leaf = _sign(cluster, certificates.client_certificate_request(member))
        replaced = installed_fingerprints(member, member.paths.apiserver_certificate)
        store_of(cluster).write_apiserver(member.name, leaf, replaced)
    return _issue_result(task, member.name, reason)


def issue_certificate(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    renewal: Renewal = AS_DUE,
    dry_run: bool | None = None,
) -> Result:
    """Issue the host's certificate if it is due. Does not change the host.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; the host is read again if not given. A cluster that another
            tool built requires it.
        renewal: which certificates to renew early.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if a certificate was due; the diff has the reason.

    Raises:
        PkiError: the certificate cannot be issued, or the folder cannot be written.
        RemoteError: the host could not be read.
    """
    if not cluster.managed:
        return renew_existing(task, cluster, observation, renewal, dry_run=dry_run)
    member = member_state(task, cluster, observation)
    reason = member_renewal_reason(member, certificates_for(member, cluster, observation), _now(), renewal)
    if reason and not task.is_dry_run(dry_run):
        leaf = _sign(cluster, leaf_request(member))
        store_of(cluster).write_leaf(member.name, leaf, installed_fingerprints(member, member.paths.certificate))
    return _issue_result(task, member.name, reason)


def _issue_result(task: Task, name: str, reason: str | None) -> Result:
    """Return the result of a task that issues a certificate: changed if there is a reason, which the diff shows."""
    return Result(task.host, changed=bool(reason), diff=f"{name}.pem: {reason}\n" if reason else "")


def check_signing(cluster: Cluster, *, new_ca: bool) -> None:
    """Check that certificates can be issued and written, without doing so.

    Args:
        cluster: the cluster.
        new_ca: whether a new CA will be created first.

    Raises:
        PkiError: the CA, its key, the key's passphrase or the signer is unusable, or the folder cannot be written.
    """
    store = store_of(cluster)
    settings = cluster.members[0].settings
    store.check_writable()
    if settings.cert_signer == "cfssl":
        find_cfssl(settings)
    if not new_ca:
        store.authority(now=_now())
    elif makes_intermediate(settings, store.read()):
        store.authority(now=_now(), name=CLUSTER)
    else:
        ca_passphrase(settings)


def _sign(cluster: Cluster, request: LeafRequest) -> Leaf:
    now = _now()
    return sign(store_of(cluster).authority(now=now), request, cluster.members[0].settings, now=now)


def _now() -> datetime:
    return datetime.now(tz=UTC)
