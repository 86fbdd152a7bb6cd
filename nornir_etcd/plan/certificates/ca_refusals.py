"""Refuses to issue or copy certificates if the controller lacks the CA that the hosts use."""

from collections.abc import Collection, Iterator, Sequence

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import CA
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.certificate import trust_anchors
from nornir_etcd.pki.expired_ca import cas_in, newest_version
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.certificates.choice import FirstCas
from nornir_etcd.plan.certificates.installed import how_to_get_ca, outdated_refusal
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.plan.step import Step


def ca_refusals(state: ClusterState, store: StoreContent, new_cas: FirstCas) -> Iterator[Refusal]:
    """Refuse to create or copy a CA if another one is in use, because kubelets and API servers may need it."""
    settings = state.members[0].settings
    if store.is_borrowed:
        yield from filter(None, [outdated_refusal(store, state.name, settings)])
        return
    if store.is_shared and not store.known:
        fault = f"the team has CAs for it in {settings.etcd_shared_ca_dir}, and {store.directory} does not have them"
        yield Refusal("ca.missing", state.name, fault, remedy=how_to_get_ca(settings))
        return
    if store.ca.certificate is None and store.leaves:
        fault = f"{settings.generate_certs_dir} holds certificates, but not the CA that signed them"
        remedy = "put its ca.pem and ca-key.pem back; only if nothing is deployed with them, move the folder aside"
        yield Refusal("ca.missing", state.name, fault, remedy=remedy)
    if settings.etcd_ca == "cluster" and store.trust.trusted != (CLUSTER,):
        remedy = f"set it to {'intermediate' if store.split_ca(store.trust.trusted[-1])[1] else 'dedicated'}"
        yield Refusal("ca.setting", state.name, "etcd_ca is 'cluster', but etcd uses a separate CA", remedy=remedy)
        return
    texts = {member.name: member.host.texts.get(f"{member.paths.etcd}/{CA}", "") for member in state.members}
    trusting = {name for name, text in texts.items() if _knows_cas(store, text, whole=True)}
    # `dedicated` is also the way out if the cluster's CA was replaced on the hosts.
    uses_general = new_cas.uses_cluster_ca and settings.etcd_ca != "dedicated"
    for member in state.members:
        is_roles = store.trust.signer == CLUSTER and is_deployed_by_role(member)
        needs_general = is_roles or uses_general
        if refusal := _foreign_ca_refusal(member, store, trusting - {member.name}, needs_general=needs_general):
            yield refusal


def _foreign_ca_refusal(
    member: MemberState, store: StoreContent, trusting: Collection[str], *, needs_general: bool
) -> Refusal | None:
    """Return a refusal if the host has a CA that the controller does not know; otherwise None.

    If all hosts have another CA, somebody is replacing it. If other hosts (`trusting`) still have the controller's CA,
    this host's file may just have been overwritten. With `needs_general`, the Ansible role's ca.pem counts too.
    """
    paths = member.paths
    folder = member.settings.generate_certs_dir
    general = [paths.ca] if needs_general else []
    for path in filter(member.host.has, (*general, f"{paths.etcd}/{CA}")):
        text = member.host.texts.get(path, "")
        is_general = path == paths.ca
        if not store.known:
            remedy = "copy the cluster's ca.pem and ca-key.pem there"
            if is_general and member.lacks_definition and not member.has_data:
                remedy += "; for a new etcd that does not use this CA, set etcd_ca to dedicated"
            return Refusal("ca.missing", member.name, f"{path}: the host has a CA and {folder} has none", remedy=remedy)
        # An overwritten CA file is not refused, because it is copied again with the member's certificates.
        is_overwritten = trusting and not is_general and _is_overwritten(member, store, text)
        if not is_overwritten and not _knows_cas(store, text, whole=not is_general):
            remedy = "put the cluster's CA and key into that folder: this command never replaces a CA"
            if not is_general:
                remedy = f"if the CA was rotated from another copy, {how_to_get_ca(member.settings)}"
            return Refusal(
                "ca.other", member.name, f"{path}: the host has another CA than the one in {folder}", remedy=remedy
            )
    return None


def borrowed_ca_refusal(state: ClusterState, store: StoreContent, issue: Sequence[Step]) -> Refusal | None:
    """Return a refusal if a copy without the CA would have to sign, or to tell which of the hosts' CAs is right."""
    if not store.is_borrowed:
        return None
    settings = state.members[0].settings
    differing = [member for member in state.members if member.host.error is None and not _has_cas(member, store)]
    if issue:
        need = f"{issue[0].host or state.name} needs a signature ({issue[0].reason})"
    elif differing:
        need = f"{differing[0].paths.trusted_ca} on {differing[0].name} differs from the other hosts"
    else:
        return None
    problem = f"{need}, and {store.directory} does not have the CAs and their keys"
    return Refusal("ca.missing", state.name, problem, remedy=how_to_get_ca(settings))


def _has_cas(member: MemberState, store: StoreContent) -> bool:
    """Whether a host trusts the same CAs as most others, or has no member that needs them."""
    file = member.host.texts.get(member.paths.trusted_ca, "").encode()
    return cas_in([file]) == cas_in([store.trusted or b""]) or not (file or member.host.has(member.paths.certificate))


def _knows_cas(store: StoreContent, text: str, *, whole: bool) -> bool:
    """Whether the controller knows the CAs in a host's file, even if they are no longer trusted.

    With `whole`, it must know all of them, because a rotation from another controller adds one. Otherwise one is
    enough. It also knows a CA that it has signed again since.
    """
    in_store = cas_in(store.known)
    known = [ca in in_store or newest_version(ca, in_store) != ca for ca in cas_in([text.encode()])]
    return bool(known) and all(known) if whole else any(known)


def _is_overwritten(member: MemberState, store: StoreContent, text: str) -> bool:
    """Whether a host's CA file (`text`) lacks the issuer of the member's certificate, which the controller trusts."""
    certificate = member.host.texts.get(member.paths.certificate, "").encode()
    try:
        is_ours = bool(store.trusted and trust_anchors(certificate, store.trusted))
    except PkiError:
        return False
    try:
        return is_ours and not trust_anchors(certificate, text.encode())
    except PkiError:
        return is_ours
