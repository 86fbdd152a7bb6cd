"""Plans the renewal of certificates in clusters that another tool built. The CA, names and paths stay the same."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from datetime import datetime
from typing import NamedTuple

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.expired_ca import cas_in
from nornir_etcd.pki.renewal import renewal_reason_by_date
from nornir_etcd.pki.store_content import CA_KEYS, StoreContent
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.ca_files import expected_ca_files, is_new
from nornir_etcd.plan.certificates.copies import (
    existing_certificates,
    has_kubespray_names,
    host_not_in_inventory,
    trusted_on_host,
)
from nornir_etcd.plan.certificates.existing_certificate import ExistingCertificate
from nornir_etcd.plan.certificates.judgement import signing_ca
from nornir_etcd.plan.desired import Attended, DesiredState, Renewal
from nornir_etcd.plan.step import Consent, Step, Waves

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
    consents: tuple[Consent, ...] = ()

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
    consents = []
    due: dict[str, str] = {}  # the reason for renewal, by certificate name
    for name, reason in renewal_reasons(certificates, desired.now, desired.get(Renewal, default=Renewal())).items():
        certificate = next(certificate for certificate in certificates if certificate.name == name)
        consent = _other_issuer_consent(certificate, certificates, store)
        if desired.scope.isdisjoint(certificate.hosts):
            continue
        if host := host_not_in_inventory(certificate, state):
            fault = f"{certificate.copies[0].path} on {', '.join(certificate.hosts)}: {reason}"
            notes.append(f"{fault}; it is for {host}, which is not in the inventory: {KUBESPRAY_REMEDY}")
        elif consent and desired.find(Attended) is None:
            notes.append(f"{certificate.owner}: {certificate.owner_copy.path} {reason}: run `nornir-etcd certs`")
        else:
            due[name] = reason
            consents += [consent._replace(subject=state.name)] if consent else []
    renewed = [certificate for certificate in certificates if certificate.name in due]
    if refusal := _signing_refusal(renewed, state, store) or _link_refusal(certificates, due, state, store):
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
    refusals = tuple(_partial_selection_refusals(renewed, scope))
    return CertificatePlan(tuple(issue), tuple(place), refusals, notes=tuple(notes), consents=tuple(consents[:1]))


def renewal_reasons(certificates: Sequence[ExistingCertificate], now: datetime, renewal: Renewal) -> dict[str, str]:
    """Return why certificates must be renewed, by name. Those that share a key file are renewed together."""
    reasons = {leaf.name: reason for leaf in certificates if (reason := leaf.renewal_reason(now, renewal))}
    new_keys = {leaf.key_file for leaf in certificates if leaf.name in reasons}
    sharing = [leaf.name for leaf in certificates if leaf.key_file in new_keys]
    return {name: reasons.get(name, "its key is also that of a certificate that is renewed") for name in sharing}


def _other_issuer_consent(
    certificate: ExistingCertificate, certificates: Sequence[ExistingCertificate], store: StoreContent
) -> Consent | None:
    """Return the question to ask before a server certificate gets another issuer, which its clients may not trust.

    There is none if other members show that clients trust etcd's own CA.
    """
    copy = certificate.owner_copy
    if copy.info is None or copy.ports != ["client"] or copy.info.issuer == describe(certificate.ca).subject:
        return None
    served = (other for leaf in certificates for other in leaf.copies if "client" in other.ports)
    if any(signing_ca(other.pem, certificate.ca) for other in served):
        return None
    issuer = copy.info.issuer
    text = f"{copy.path} was signed by '{issuer}', and will be signed by etcd's CA, which all clients must then trust"
    remedy = f"if clients trust only '{issuer}', append its certificate to {store.directory / 'ca.pem'} instead"
    return Consent("certificates", "", text, remedy=remedy)


def _link_refusal(
    certificates: Sequence[ExistingCertificate], due: Container[str], state: ClusterState, store: StoreContent
) -> Refusal | None:
    """Return a refusal if a file to replace is a link that is not root's. Its owner could make it lead to any file."""
    copies = [copy for leaf in certificates for copy in leaf.copies if leaf.name in due or leaf.stale_reason(copy)]
    paths = [(copy.member, path) for copy in copies for path in (copy.path, copy.key)]
    paths += [(member, path) for member in state.members for path in expected_ca_files(member, state, store)]
    links = [(member, path) for member, path in paths if is_unsafe_link(member, path)]
    if not links:
        return None
    host = links[0][0].name
    files = " ".join(dict.fromkeys(path for member, path in links if member.name == host))
    problem = f"links that root does not own are not followed: {files}"
    remedy = (
        f"if they lead to the right files, on {host}, run `chown -h root {files}`, and the same on links behind them"
    )
    return Refusal("file.link", host, problem, remedy=remedy)


def is_unsafe_link(member: MemberState, path: str) -> bool:
    """Whether a path is a link, and the file behind it must not be written."""
    file = member.host.files.get(path)
    return file is not None and file.kind == "link" and not file.behind


def kubespray_inventory_notes(state: ClusterState) -> Iterator[str]:
    """Yield what kubespray's inventory must contain, so that its playbooks find the members as they are."""
    if has_kubespray_names(state.members[0]):
        members = ", ".join(f"{member.name} (etcd_member_name: {member.etcd_name})" for member in state.members)
        yield f"{state.name}: kubespray's inventory needs these hosts in the group etcd: {members}"


def missing_ca_keys(member: MemberState, state: ClusterState, store: StoreContent) -> tuple[str, ...]:
    """Return the paths where a host lacks the key of etcd's CA, which is in the controller's folder.

    `kubeadm certs renew` needs it, and kubespray makes a new CA if the first host of its group lacks it.
    """
    if store.ca.certificate is None or store.ca.key is None or not (is_new(member) or has_kubespray_names(member)):
        return ()
    keys = []
    first = cas_in([store.ca.certificate])[:1]
    for ca, key in member.paths.ca_keys.items():
        texts = [host.host.texts[ca] for host in state.members if host.host.has(key) and ca in host.host.texts]
        if member.host.lacks(key) and any(cas_in([text.encode()])[:1] == first for text in texts):
            keys.append(key)
    return tuple(dict.fromkeys(keys))


def _differences(
    member: MemberState,
    state: ClusterState,
    store: StoreContent,
    certificates: Sequence[ExistingCertificate],
    due: Container[str],
) -> list[str]:
    """Return a description of each certificate or key file that must be copied to a host."""
    lines = [file.reason for file in expected_ca_files(member, state, store).values()]
    lines += [f"{path} is absent" for path in missing_ca_keys(member, state, store)]
    copies = [(leaf, copy) for leaf in certificates for copy in leaf.copies if copy.member.name == member.name]
    if renewed := [copy.path for leaf, copy in copies if leaf.name in due]:
        lines.append(f"renewed: {', '.join(renewed)}")
    return [*lines, *filter(None, (leaf.stale_reason(copy) for leaf, copy in copies if leaf.name not in due))]


def _client_renewal_reason(desired: DesiredState, state: ClusterState, store: StoreContent) -> str | None:
    """Return why the controller needs a new client certificate; None if it does not, or none can be issued."""
    if store.ca.certificate is None or store.ca.key is None:
        return None  # The controller uses a copy of another client's certificate.
    if store.client.certificate is None or store.client.key is None:
        return "missing" if store.can_sign else None  # Without the passphrase, it borrows one from a host.
    if not signing_ca(store.client.certificate, store.ca.certificate):
        return "another CA has signed it"
    info = describe(store.client.certificate)
    until = describe(store.ca.certificate).not_after
    renewal = desired.get(Renewal, default=Renewal())
    days = renewal.days(state.members[0].settings)
    return renewal_reason_by_date(info, until, now=desired.now, renew_days=days, force=renewal.force)


def _signing_refusal(due: Sequence[ExistingCertificate], state: ClusterState, store: StoreContent) -> Refusal | None:
    """Return why certificates that are due cannot be issued here, and what to do; None if they can."""
    signers = {leaf.name: leaf.signer(store) for leaf in due}
    unsigned = [leaf for leaf in due if not signers[leaf.name] or store.authorities[signers[leaf.name]].key is None]
    if not unsigned:
        return None
    first = unsigned[0]
    name = describe(first.ca).subject
    remedy = KUBESPRAY_REMEDY if has_kubespray_names(state.members[0]) else OTHER_TOOL_REMEDY
    if state.members[0].settings.etcd_preset == "kubeadm":
        remedy = KUBEADM_REMEDY
    more = f" and {len(unsigned) - 1} more" if unsigned[1:] else ""
    files = f"cannot issue {first.copies[0].path} (on {', '.join(first.hosts)}){more}"
    if signers[first.name] or store.ca.certificate is None:
        key = store.folder_of(signers[first.name] or CLUSTER) / CA_KEYS[0]
        problem = f"{files}: the key of the CA '{name}' is not at {key}"
        return Refusal("ca.no_key", state.name, problem, remedy=f"copy it there, or {remedy}")
    other = describe(store.ca.certificate).subject
    problem = f"{files}: the issuer is '{name}', but {store.directory} has another CA, '{other}'"
    # The controller verifies the members with the CA in its main folder.
    is_further = bool(signing_ca(store.client.certificate or b"", trusted_on_host(first.owner_copy.member)))
    folder = store.folder_of("other" if is_further else CLUSTER)
    remedy = f"put that CA and its key into {folder} as ca.pem and {CA_KEYS[0]} (mode 0600), or {remedy}"
    return Refusal("ca.other", state.name, problem, remedy=remedy)


def _partial_selection_refusals(
    certificates: Iterable[ExistingCertificate], scope: frozenset[str]
) -> Iterator[Refusal]:
    """Yield a refusal for each certificate that also has a copy on a host outside the selection."""
    for certificate in certificates:
        if unselected := [host for host in certificate.hosts if host not in scope]:
            fault = f"{certificate.copies[0].path} is also on {', '.join(unselected)}, which the selection leaves out"
            yield Refusal("selection.partial", "", fault, remedy="select all of them")
