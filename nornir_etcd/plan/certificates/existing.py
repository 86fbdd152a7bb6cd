"""Plans the renewal of certificates in clusters that another tool built. The CA, names and paths stay the same."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.certificate import describe, fingerprints
from nornir_etcd.pki.renewal import renewal_reason_by_date
from nornir_etcd.pki.store_content import CA_KEYS, StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.copies import (
    ExistingCertificate,
    existing_certificates,
    has_kubespray_names,
    host_not_in_inventory,
    is_new,
)
from nornir_etcd.plan.desired import DesiredState, Renewal
from nornir_etcd.plan.step import Step, Waves

KUBEADM_REMEDY = "run `kubeadm certs renew all` on each host"
OTHER_TOOL_REMEDY = "renew them with the tool that has issued them"
KUBESPRAY_REMEDY = "run kubespray's playbook cluster.yml with force_etcd_cert_refresh=true"


class CertificatePlan(NamedTuple):
    """The certificate steps for one cluster."""

    issue: tuple[Step, ...] = ()  # steps that sign on the controller, in order: CA, client, members
    place: tuple[Step, ...] = ()  # steps that copy the members' files to the hosts
    refusals: tuple[Refusal, ...] = ()
    clients: tuple[Step, ...] = ()  # steps that copy the API servers' files to the hosts
    notes: tuple[str, ...] = ()

    def copy_waves(self, state: ClusterState) -> Waves:
        """Return the waves that copy the files. Serving members get a wave each, so an error affects only one."""
        return (*([(step,) for step in self.place] if state.phase == "live" else [self.place]), self.clients)


def plan_existing(
    desired: DesiredState, state: ClusterState, store: StoreContent, *, required: bool = False
) -> CertificatePlan:
    """Plan the due renewals in a cluster that another tool built. `plan_certificates` explains the arguments."""
    if all(map(is_new, state.members)):
        preset = state.members[0].settings.etcd_preset
        remedy = "correct the paths, or set etcd_preset to cfssl to build a new cluster"
        return CertificatePlan(
            refusals=(
                Refusal(
                    "cluster.absent",
                    state.name,
                    f"no etcd is found on its hosts, but etcd_preset '{preset}' is for an existing cluster",
                    remedy=remedy,
                ),
            )
        )
    certificates = existing_certificates(state, store)
    notes = []
    due: dict[str, str] = {}  # the reason for renewal, by certificate name
    for certificate in certificates:
        reason = certificate.renewal_reason(desired.now, desired.get(Renewal, default=Renewal()))
        if not reason or desired.scope.isdisjoint(certificate.hosts):
            continue
        if host := host_not_in_inventory(certificate, state):
            fault = f"{certificate.copies[0].path} on {', '.join(certificate.hosts)}: {reason}"
            notes.append(f"{fault}; it is for {host}, which is not in the inventory: {KUBESPRAY_REMEDY}")
        else:
            due[certificate.name] = reason
    renewed = [certificate for certificate in certificates if certificate.name in due]
    if renewed and (refusal := _signing_refusal(renewed, state, store)):
        # A change that needs no certificates is still possible.
        if required or any(is_new(certificate.copies[0].member) for certificate in renewed):
            return CertificatePlan(refusals=(refusal,), notes=tuple(notes))
        return CertificatePlan(notes=(*notes, str(refusal)))
    # A certificate that is issued for a new host is also replaced on all other hosts that have a copy.
    joining = [certificate for certificate in renewed if any(copy.info is None for copy in certificate.copies)]
    scope = desired.scope.union(*(certificate.hosts for certificate in joining))
    paths: defaultdict[str, defaultdict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for certificate in renewed:
        paths[certificate.owner][due[certificate.name]].append(certificate.copies[0].path)
    issue = [
        Step(host, Action.ISSUE_CERTIFICATE, "; ".join(f"{', '.join(files)}: {why}" for why, files in reasons.items()))
        for host, reasons in paths.items()
    ]
    if client_reason := _client_renewal_reason(desired, state, store):
        issue.insert(0, Step("", Action.ISSUE_CLIENT, f"the controller's client certificate: {client_reason}"))
    place = [
        Step(member.name, Action.PLACE_FILES, "; ".join(lines))
        for member in state.on(scope)
        if (lines := _differences(member, state, store, certificates, due))
    ]
    return CertificatePlan(
        tuple(issue), tuple(place), tuple(_partial_selection_refusals(renewed, scope)), notes=tuple(notes)
    )


def kubespray_inventory_notes(state: ClusterState) -> Iterator[str]:
    """Yield what kubespray's inventory must contain, so that its playbooks find the members as they are."""
    if has_kubespray_names(state.members[0]):
        members = ", ".join(f"{member.name} (etcd_member_name: {member.etcd_name})" for member in state.members)
        yield f"{state.name}: kubespray's inventory needs these hosts in the group etcd: {members}"


def missing_cas(member: MemberState, state: ClusterState) -> dict[str, str]:
    """Return the CA files that a new host lacks, with the content that the other members have."""
    if not is_new(member):
        return {}
    texts: dict[str, str] = {}
    for sibling in state.members:
        theirs = sibling.paths
        paths = member.paths
        for path, other in ((paths.trusted_ca, theirs.trusted_ca), (paths.peer_trusted_ca, theirs.peer_trusted_ca)):
            if member.host.lacks(path) and (text := sibling.host.texts.get(other)):
                texts.setdefault(path, text)
    return texts


def missing_ca_keys(member: MemberState, state: ClusterState, store: StoreContent) -> tuple[str, ...]:
    """Return the paths where a host lacks the key of etcd's CA, which is in the controller's folder.

    `kubeadm certs renew` needs it, and kubespray makes a new CA if the first host of its group lacks it.
    """
    if store.ca.certificate is None or store.ca.key is None or not (is_new(member) or has_kubespray_names(member)):
        return ()
    keys = []
    for ca, key in member.paths.ca_keys.items():
        texts = [host.host.texts[ca] for host in state.members if host.host.has(key) and ca in host.host.texts]
        if member.host.lacks(key) and fingerprints(store.ca.certificate) in map(_fingerprints, texts):
            keys.append(key)
    return tuple(dict.fromkeys(keys))


def _fingerprints(text: str) -> frozenset[str]:
    """Return the fingerprints of the certificates in a file; none if it cannot be read, which a finding reports."""
    try:
        return fingerprints(text.encode())
    except PkiError:
        return frozenset()


def _differences(
    member: MemberState,
    state: ClusterState,
    store: StoreContent,
    certificates: Sequence[ExistingCertificate],
    due: Container[str],
) -> list[str]:
    """Return a description of each certificate or key file that must be copied to a host."""
    lines = [f"{path} is absent" for path in (*missing_cas(member, state), *missing_ca_keys(member, state, store))]
    copies = [(leaf, copy) for leaf in certificates for copy in leaf.copies if copy.member.name == member.name]
    if renewed := [copy.path for leaf, copy in copies if leaf.name in due]:
        lines.append(f"renewed: {', '.join(renewed)}")
    return [*lines, *filter(None, (leaf.stale_reason(copy) for leaf, copy in copies if leaf.name not in due))]


def _client_renewal_reason(desired: DesiredState, state: ClusterState, store: StoreContent) -> str | None:
    """Return why the controller needs a new client certificate; None if it does not, or none can be issued."""
    if store.ca.certificate is None or store.ca.key is None:
        return None  # The controller uses a copy of another client's certificate.
    if store.client.certificate is None or store.client.key is None:
        return "missing"
    info = describe(store.client.certificate)
    until = describe(store.ca.certificate).not_after
    renewal = desired.get(Renewal, default=Renewal())
    days = renewal.days(state.members[0].settings)
    return renewal_reason_by_date(info, until, now=desired.now, renew_days=days, force=renewal.force)


def _signing_refusal(due: Sequence[ExistingCertificate], state: ClusterState, store: StoreContent) -> Refusal | None:
    """Return why certificates that are due cannot be issued here, and what to do; None if they can."""
    ca = store.ca
    first = due[0]
    name = describe(due[0].ca).subject
    remedy = KUBESPRAY_REMEDY if has_kubespray_names(state.members[0]) else OTHER_TOOL_REMEDY
    if state.members[0].settings.etcd_preset == "kubeadm":
        remedy = KUBEADM_REMEDY
    more = f" and {len(due) - 1} more" if due[1:] else ""
    files = f"cannot issue {first.copies[0].path} (on {', '.join(first.hosts)}){more}"
    if ca.certificate is None or ca.key is None:
        problem = f"{files}: the key of the CA '{name}' is not at {store.directory / CA_KEYS[0]}"
        return Refusal("ca.no_key", state.name, problem, remedy=f"copy it there, or {remedy}")
    if any(not fingerprints(certificate.ca) <= fingerprints(ca.certificate) for certificate in due):
        other = describe(ca.certificate).subject
        problem = f"{files}: the issuer is '{name}', but {store.directory} has another CA, '{other}'"
        return Refusal("ca.other", state.name, problem, remedy=remedy)
    return None


def _partial_selection_refusals(
    certificates: Iterable[ExistingCertificate], scope: frozenset[str]
) -> Iterator[Refusal]:
    """Yield a refusal for each certificate that also has a copy on a host outside the selection."""
    for certificate in certificates:
        if unselected := [host for host in certificate.hosts if host not in scope]:
            fault = f"{certificate.copies[0].path} is also on {', '.join(unselected)}, which the selection leaves out"
            yield Refusal("selection.partial", "", fault, remedy="select all of them")
