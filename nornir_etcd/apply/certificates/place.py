"""Copies etcd's certificate files to a host, and prepares its data directory for a first start."""

from datetime import UTC, datetime

from nornir.core.task import Result, Task

from nornir_etcd.apply.certificates.existing import place_renewed
from nornir_etcd.apply.certificates.served import await_served
from nornir_etcd.apply.installed import certificates_for, installed_key
from nornir_etcd.apply.task_host import member_state, write_to_host
from nornir_etcd.etcd.urls import PEER_PORT
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import CA, CERTIFICATE, CERTIFICATE_MODE, DIRECTORY_MODE, KEY, KEY_MODE, former_ca
from nornir_etcd.pki.acceptance import certificate_faults
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.expired_ca import has_expired_ca
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.certificates.choice import general_ca
from nornir_etcd.plan.certificates.issue import ca_file_without_key, certificate_differences, leaf_request
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.ssh.push import MakeDirectory, MakeLink, MakeUser, PushItem, SwitchDirectory, WriteFile


def place_files(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    first_start: bool = False,
    dry_run: bool | None = None,
) -> Result:
    """Copy the host's certificate, key and CA to it if they differ. One atomic switch replaces all of them.

    A certificate that another copy of the workspace has installed stays. In a cluster that another tool built, the
    files keep their paths, and `observation` is required.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; read again if not given.
        first_start: also prepare the data directory. Only for new members: this allows a start without data.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if something differed; the diff names it.

    Raises:
        PkiError: the controller's folder lacks a file.
        StepFailed: the member does not serve the new certificate.
        RemoteError: the host could not be read or changed.
    """
    if not cluster.managed:
        return place_renewed(task, cluster, observation, first_start=first_start, dry_run=dry_run)
    member = member_state(task, cluster, observation)
    store = certificates_for(member, cluster, observation)
    differences = certificate_differences(member, store)
    if observation is None and (member.has_data or member.is_prepared):  # No plan has decided that it is new.
        first_start = False
    if first_start:
        differences.append(f"{member.paths.guard} is to be prepared")
    if differences and not task.is_dry_run(dry_run):
        paths = member.paths
        items = _certificate_files(task, member, store)
        if first_start:
            items += [MakeDirectory(path, DIRECTORY_MODE, paths.user) for path in (paths.data, paths.guard)]
        write_to_host(task, items)
        if not is_deployed_by_role(member):  # The Ansible role mounts single files, so its Pod keeps the old content.
            certificate = store.placeable(store.leaves, member.name)[0]
            await_served(task, member, {member.client_port: certificate, PEER_PORT: certificate})
    return Result(task.host, changed=bool(differences), diff="".join(f"{line}\n" for line in differences))


def _has_expired(certificate: bytes, now: datetime) -> bool:
    try:
        return describe(certificate).not_after <= now
    except PkiError:
        return False


def _certificate_files(task: Task, member: MemberState, store: StoreContent) -> list[PushItem]:
    paths = member.paths
    owner = member.key_owner
    certificate, key, trusted = store.placeable(store.leaves, member.name)
    is_installed = key is None
    key = key or installed_key(task, member, paths.key)
    now = datetime.now(tz=UTC)
    issuers = b"".join(store.split_ca(name)[1] for name in store.trust.trusted)
    request = leaf_request(member)
    problems = certificate_faults(
        certificate,
        key,
        trusted_pem=trusted,
        request=request,
        now=now,
        issuers_pem=issuers,
        needs_root=not store.is_borrowed,
    )
    # If the CA's key is lost, the certificate that the member already serves stays until the new CA can replace it.
    must_stay = store.awaits_new_ca and certificate == member.host.texts.get(paths.certificate, "").encode()
    if problems and not (must_stay and member.status is not None):
        command = "`nornir-etcd certs renew`" if _has_expired(certificate, now) else "`nornir-etcd certs`"
        if is_installed:  # The plan has not seen the fault, because the host cannot check its own key.
            command = f"`nornir-etcd certs renew --force --hosts {member.name}`"
        raise PkiError(
            f"{store.directory}: peers and clients would refuse the certificate",
            host=member.name,
            found="; ".join(problems),
            remedy=f"nothing was placed; run {command}, which issues another one",
        )
    files = ((CERTIFICATE, certificate, CERTIFICATE_MODE), (KEY, key, KEY_MODE), (CA, trusted, CERTIFICATE_MODE))
    items: list[PushItem] = [MakeUser(owner), MakeDirectory(paths.etcd, DIRECTORY_MODE, owner)]
    if has_expired_ca(former := member.host.texts.get(paths.trusted_ca, "").encode(), now):
        items.append(WriteFile(former_ca(paths.trusted_ca), former, CERTIFICATE_MODE))
    items.append(SwitchDirectory(paths.etcd, files, owner))
    if member.host.lacks(paths.ca) and (general := general_ca(member.settings, store)):
        items.append(WriteFile(paths.ca, general, CERTIFICATE_MODE))
    if (bundle := ca_file_without_key(member, store)) is not None:
        items.append(WriteFile(paths.ca, bundle, CERTIFICATE_MODE))
    return [*items, *(MakeLink(path, target) for path, target in paths.links.items())]
