"""Plans which certificates to issue, and which hosts to copy them to."""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import NamedTuple

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki import keys
from nornir_etcd.pki.certificate import covers, describe, load_certificate
from nornir_etcd.pki.leaf import LeafRequest, client_request, member_request
from nornir_etcd.pki.renewal import append_lifetime_warning, renewal_reason
from nornir_etcd.pki.store_content import Pair, StoreContent
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver import certificates
from nornir_etcd.plan.apiserver.owners import parse_endpoint
from nornir_etcd.plan.certificates.ca_refusals import borrowed_ca_refusal, ca_refusals
from nornir_etcd.plan.certificates.choice import first_cas, general_ca, next_ca_kind
from nornir_etcd.plan.certificates.existing import CertificatePlan, plan_existing
from nornir_etcd.plan.desired import AS_DUE, DesiredState, Renewal
from nornir_etcd.plan.step import Step
from nornir_etcd.unknown import Unknown

Hosts = frozenset[str]
NO_HOSTS = Hosts()


class _Signer(NamedTuple):
    """The CA that signs, and the rule for when to renew its certificates."""

    ca_pem: bytes | None  # None if the CA does not exist yet
    now: datetime
    renewal: Renewal
    issuers_pem: bytes = b""  # the CAs above etcd's intermediate CA
    needs_root: bool = True  # False for the hosts' CAs, because a host need not have their root

    @classmethod
    def of(cls, store: StoreContent, now: datetime, renewal: Renewal) -> _Signer:
        """Return the CA that signs in the controller's folder."""
        ca, issuers = store.split_ca(store.trust.signer)
        return cls(None if store.ca.certificate is None else ca, now, renewal, issuers, not store.is_borrowed)

    def renewal_reason(self, member: Member, pair: Pair | None, request: LeafRequest) -> str | None:
        """Return why a certificate must be renewed, or None if it can stay."""
        pair = pair or Pair()
        now = self.now
        days = self.renewal.days(member.settings)
        force = self.renewal.force
        reason = renewal_reason(
            pair.certificate,
            pair.key,
            ca_pem=self.ca_pem,
            request=request,
            now=now,
            renew_days=days,
            force=force,
            issuers_pem=self.issuers_pem,
            needs_root=self.needs_root,
            is_installed=pair.is_installed,
        )
        return (
            append_lifetime_warning(reason, describe(self.ca_pem), request, now=now)
            if reason and self.ca_pem
            else reason
        )


def leaf_request(member: Member) -> LeafRequest:
    """Return the expected certificate of a member."""
    settings = member.settings
    sans = (*member.settings.etcd_extra_sans, *member.sources)
    return member_request(member.name, member.address, sans, settings.etcd_cert_days, settings.etcd_key_type)


def controller_request(cluster: Cluster) -> LeafRequest:
    """Return the expected client certificate of the controller."""
    settings = cluster.members[0].settings
    return client_request("nornir-etcd", days=settings.etcd_cert_days, key_type=settings.etcd_key_type)


def plan_certificates(  # noqa: PLR0913 - the state, and what else the plan does
    desired: DesiredState,
    state: ClusterState,
    store: StoreContent,
    *,
    bootstrap: Hosts = NO_HOSTS,
    moving: Hosts = NO_HOSTS,
    required: bool = False,
    is_restored: bool = False,
) -> CertificatePlan:
    """Plan certificates for the controller's folder and for the hosts.

    Args:
        desired: the expected state, the hosts that may change, and the certificates to renew early.
        state: state of the cluster and its hosts.
        store: the CAs and certificates in the controller's folder.
        bootstrap: hosts whose data directory is prepared together with their files.
        moving: hosts whose member is about to get a new address in the live list.
        required: whether the plan has no other purpose. Otherwise, it continues without certificates of another tool
            that cannot be renewed.
        is_restored: whether the cluster gets the data of an earlier one, whose clients may still exist.
    """
    if not state.cluster.managed:
        return plan_existing(desired, state, store, required=required)
    new_cas = first_cas(state, store, is_restored=is_restored)
    refusals: tuple[Refusal, ...] = (
        *ca_refusals(state, store, new_cas),
        *_address_refusals(state, desired.scope - moving),
    )
    issue = [] if refusals else list(new_cas.steps)
    place = list[Step]()
    clients = list[Step]()
    renewal = desired.get(Renewal, default=Renewal())
    if not (required or new_cas.steps or store.can_sign):  # Only an expired certificate stops other work.
        renewal = Renewal(within=0)
    signer = _Signer(None, desired.now, renewal) if new_cas.steps else _Signer.of(store, desired.now, renewal)
    has_own_ca = store.trust.signer != CLUSTER or any(step.action is Action.MAKE_ETCD_CA for step in new_cas.steps)
    waits = store.awaits_new_ca and not required  # The rotation's next phase issues all certificates.
    reason = signer.renewal_reason(state.members[0], store.client, controller_request(state.cluster))
    if reason and not waits and not _borrows_client(state, store):
        issue.append(Step("", Action.ISSUE_CLIENT, f"the controller's client certificate: {reason}"))
    for member in state.on(desired.scope):
        if waits and member.name in store.leaves:
            place += _copy_steps(member, store, new=False, first_start=member.name in bootstrap)
            continue
        if reason := signer.renewal_reason(member, store.leaves.get(member.name), leaf_request(member)):
            issue.append(Step(member.name, Action.ISSUE_CERTIFICATE, f"its certificate: {reason}"))
        place += _copy_steps(member, store, new=bool(reason), first_start=member.name in bootstrap)
        if not _needs_apiserver_certificate(member, store, has_own_ca=has_own_ca):
            continue
        if reason := signer.renewal_reason(
            member, store.apiservers.get(member.name), certificates.client_certificate_request(member)
        ):
            issue.append(Step(member.name, Action.ISSUE_APISERVER, f"the API server's client certificate: {reason}"))
        clients += certificates.plan_apiserver_files(member, store, new=bool(reason))
    refusals = refusals or tuple(filter(None, [borrowed_ca_refusal(state, store, issue)]))
    return CertificatePlan(tuple(issue), tuple(place), refusals, tuple(clients))


def _borrows_client(state: ClusterState, store: StoreContent) -> bool:
    """Whether the controller uses a host's certificate, because it has none and cannot sign one."""
    is_deployed = any(member.host.has(member.paths.certificate) for member in state.members)
    return is_deployed and store.client.certificate is None and bool(store.known) and not store.can_sign


def _needs_apiserver_certificate(member: MemberState, store: StoreContent, *, has_own_ca: bool) -> bool:
    """Whether a host gets a client certificate for an API server.

    API servers are installed after etcd, and the cluster's CA cannot sign a certificate that etcd's own CA accepts. So
    with `intermediate`, a host gets it in advance.
    """
    if isinstance(member.host.apiserver, Unknown):
        return False
    if member.host.apiserver is not None:
        return True
    if member.name in store.apiservers and member.settings.etcd_ca != "dedicated":
        return has_own_ca  # It is renewed, even if etcd's CA had to be self-signed.
    return has_own_ca and not store.is_borrowed and next_ca_kind(member.settings, store) == "intermediate"


def member_renewal_reason(member: Member, store: StoreContent, now: datetime, renewal: Renewal = AS_DUE) -> str | None:
    """Return why the member's certificate must be renewed, or None if it can stay."""
    return _Signer.of(store, now, renewal).renewal_reason(member, store.leaves.get(member.name), leaf_request(member))


def apiserver_renewal_reason(
    member: Member, store: StoreContent, now: datetime, renewal: Renewal = AS_DUE
) -> str | None:
    """Return why the client certificate of the API server on a member's host must be renewed, or None."""
    pair = store.apiservers.get(member.name)
    return _Signer.of(store, now, renewal).renewal_reason(member, pair, certificates.client_certificate_request(member))


def certificate_differences(member: MemberState, store: StoreContent) -> list[str]:
    """Return a description of each difference between a member's certificate files and those on the controller."""
    host = member.host
    paths = member.paths
    leaf = store.leaves.get(member.name)
    contents = {paths.trusted_ca: store.trusted}
    if leaf is not None:
        contents |= {paths.certificate: leaf.certificate, paths.key: leaf.key}
    lines = []
    # The Ansible role's ca.pem is written only if it is missing, because other programs may use it too.
    if general_ca(member.settings, store) and not host.has(paths.ca):
        lines.append(f"{paths.ca} is absent")
    if ca_file_without_key(member, store) is not None:
        lines.append(f"{paths.ca} holds a private key")
    if host.lacks(paths.etcd):
        links = {path: target for path, target in paths.links.items() if host.has(path)}
        return [f"{paths.etcd} is absent", *lines, *_wrong_links(links, host)]
    for path, mode in paths.modes.items():
        if path == paths.etcd and path not in host.files:
            continue  # The folder's state is unknown, but the files in it were read.
        if difference := certificates.path_difference(host, path, contents.get(path), mode):
            lines.append(f"{path} {difference}")
        elif member.is_moving and paths.deploy_mode.is_run_by_kubelet:
            continue  # The systemd service still reads the files. The move to a static Pod gives them to root.
        elif (owner := host.files[path].owner.partition(":")[0]) and owner != host.etcd_uid:
            lines.append(f"{path} belongs to user ID {owner}, expected {paths.user}")
    return [*lines, *_wrong_links(paths.links, host)]


def ca_file_without_key(member: MemberState, store: StoreContent) -> bytes | None:
    """Return the host's CA file without the CA's private key, if an earlier release wrote the key into it.

    The rest of the file is kept, because other programs use it. Return None if the file needs no change: it has no key,
    only its owner can read it, or the controller lacks the key, so that this may be the only copy.
    """
    text = member.host.texts.get(member.paths.ca, "").encode()
    file = member.host.files.get(member.paths.ca)
    private_keys = keys.key_blocks(text)
    if not private_keys or file is None or not file.is_open or not all(_has_key(store, key) for key in private_keys):
        return None
    return keys.without_keys(text)


def _has_key(store: StoreContent, key: bytes) -> bool:
    """Whether the controller's folder has this private key of a CA."""
    pairs = [pair for pair in store.authorities.values() if pair.certificate and pair.key]
    try:
        public_key = keys.load_key(key).public_key()
    except PkiError:  # The key is encrypted.
        return any(key == pair.key for pair in pairs)
    return any(public_key == load_certificate(pair.certificate).public_key() for pair in pairs if pair.certificate)


def _wrong_links(links: Mapping[str, str], host: HostObservation) -> Iterator[str]:
    for path, target in links.items():
        file = host.files.get(path)
        if file and (file.kind, file.target) != ("link", target):
            kinds = {"link": f"a link to {file.target}", "absent": "missing", "other": "a special file"}
            present = kinds.get(file.kind, f"a {file.kind}")
            yield f"{path} is {present}, and must be a link to {target}"


def _address_refusals(state: ClusterState, scope: frozenset[str]) -> Iterator[Refusal]:
    """Yield a refusal for each member whose new certificate would lack its address in the live member list.

    Peers connect to the address in the list, and reject a certificate without it
    (https://etcd.io/docs/v3.5/op-guide/security/). The member is identified by the ID in its data, because its URL
    differs.
    """
    for member in state.on(scope):
        entry = state.owner_of_data(member)
        request = leaf_request(member)
        for host in [endpoint.host for endpoint in map(parse_endpoint, entry.peer_urls if entry else ()) if endpoint]:
            if not covers(request.dns_names, request.ip_addresses, host):
                names = f"for {member.address} and not for {host}, its address in the live member list"
                remedy = "run `nornir-etcd members apply`, which also moves the member to its new address"
                yield Refusal(
                    "certificate.address",
                    member.name,
                    f"its certificate would be {names}: peers would refuse it",
                    remedy=remedy,
                )


def _copy_steps(member: MemberState, store: StoreContent, *, new: bool, first_start: bool) -> list[Step]:
    differences = certificate_differences(member, store)
    if new:
        differences.insert(0, "a new certificate")
    if first_start:
        differences.append(f"{member.paths.guard} is created for the first start")
    if not differences:
        return []
    return [Step(member.name, Action.PREPARE_MEMBER if first_start else Action.PLACE_FILES, "; ".join(differences))]
