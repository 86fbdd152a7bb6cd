"""Renews certificates in clusters that another tool built, keeping their names, usages, paths, modes and owners."""

import posixpath
from collections.abc import Iterator, Sequence
from datetime import datetime, timezone

from nornir.core.task import Result, Task

from nornir_etcd.apply.certificates.place import await_served
from nornir_etcd.apply.task_host import write_to_host
from nornir_etcd.etcd.urls import PEER_PORT
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation, FileState
from nornir_etcd.model.paths import CERTIFICATE_MODE, DIRECTORY_MODE, KEY_MODE
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.reissue import reissue
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates.copies import (
    CertificateCopy,
    ExistingCertificate,
    existing_certificates,
    host_not_in_inventory,
    is_new,
)
from nornir_etcd.plan.certificates.existing import missing_ca_keys, missing_cas
from nornir_etcd.plan.desired import Renewal
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.push import MakeDirectory, MakeUser, WriteFile


def renew_existing(task: Task, cluster: Cluster, observation: ClusterObservation, renewal: Renewal) -> Result:
    """Reissue the host's certificates that are due for renewal, with the existing CA. The host is not changed.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts, with the present certificates.
        renewal: which certificates to renew early.

    Returns:
        changed if a certificate was due; the diff has the reasons.

    Raises:
        PkiError: a certificate cannot be issued, or the folder cannot be written.
    """
    store = store_of(cluster)
    now = datetime.now(tz=timezone.utc)
    diff = ""
    state = cluster_state(cluster, observation)
    for certificate in existing_certificates(state, store.read()):
        if certificate.owner != task.host.name or host_not_in_inventory(certificate, state):
            continue
        if reason := certificate.renewal_reason(now, renewal):
            diff += f"{certificate.name}.pem: {reason}\n"
            if not task.is_dry_run():
                model = certificate.template.pem
                exchange = certificate.replace_name
                leaf = reissue(store.authority(now=now), model, certificate.request, now=now, exchange=exchange)
                store.write_leaf(certificate.name, leaf)
    return Result(task.host, changed=bool(diff), diff=diff)


def place_renewed(task: Task, cluster: Cluster, observation: ClusterObservation, *, first_start: bool) -> Result:
    """Copy the renewed certificates to the host, and check that the member serves them.

    Each file is replaced by one rename, the key directly before its certificate. It keeps its mode and owner.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts.
        first_start: also create the data directory. Only for new members.

    Returns:
        changed if something differed; the diff names it.

    Raises:
        PkiError: the controller's folder cannot be read.
        StepFailed: the member does not serve the new certificates.
        RemoteError: the host could not be changed.
    """
    state = cluster_state(cluster, observation)
    store = store_of(cluster).read()
    member = state.member(task.host.name)
    stale = [
        (certificate, copy, reason)
        for certificate in existing_certificates(state, store)
        for copy in certificate.copies
        if copy.member.name == member.name
        and not host_not_in_inventory(certificate, state)
        and (reason := certificate.stale_reason(copy))
    ]
    cas = missing_cas(member, state)
    ca_keys = missing_ca_keys(member, state, store)
    lines = [*(f"{path} is absent" for path in (*cas, *ca_keys)), *(reason for _, _, reason in stale)]
    if first_start:
        lines.append(f"{member.paths.data} is to be prepared")
    if lines and not task.is_dry_run():
        files = [WriteFile(path, text.encode(), CERTIFICATE_MODE) for path, text in cas.items()]
        files += [WriteFile(path, store.ca.key or b"", KEY_MODE) for path in ca_keys]
        files += [file for certificate, copy, _ in stale for file in _renewed_files(certificate, copy)]
        write_to_host(task, [*_missing_folders(member, files, first_start=first_start), *files])
        renewed = {copy.path: certificate.pair.certificate or b"" for certificate, copy, _ in stale if certificate.pair}
        ports = {member.client_port: member.paths.certificate, PEER_PORT: member.paths.peer_certificate}
        await_served(task, member, {port: renewed[path] for port, path in ports.items() if path in renewed})
    return Result(task.host, changed=bool(lines), diff="".join(f"{line}\n" for line in lines))


def _renewed_files(certificate: ExistingCertificate, copy: CertificateCopy) -> Iterator[WriteFile]:
    """Yield the renewed key and certificate for a host, with the mode and owner of the files that they replace.

    A new host has no such files, so the files of an existing member serve as the model.
    """
    model = copy if copy.info is not None else certificate.template
    pair = certificate.pair or Pair()
    member = copy.member
    for path, model_path, pem, mode in (
        (copy.key, model.key, pair.key, KEY_MODE),
        (copy.path, model.path, pair.certificate, CERTIFICATE_MODE),
    ):
        file = model.member.host.files.get(model_path) or FileState("absent")
        if file.kind == "link":
            remedy = "renew it with the tool that created the link"
            raise PkiError(f"{model_path} is a link, not a file", host=member.name, remedy=remedy)
        # The IDs of users may differ between hosts, except for root's.
        new_owner = "" if file.owner in {"", "0:0"} else member.paths.user
        # The Pods of the Ansible role mount single files, not their folder.
        is_mounted = path in {mount.host_path for mount in member.mounts}
        owner = file.owner if model is copy else new_owner
        yield WriteFile(path, pem or b"", file.mode or mode, owner=owner, is_mounted=is_mounted)


def _missing_folders(
    member: MemberState, files: Sequence[WriteFile], *, first_start: bool
) -> Iterator[MakeUser | MakeDirectory]:
    """Yield the user and the folders that a new host may lack. Folders that exist stay as they are."""
    owner = "" if member.paths.user == "root" else member.paths.user
    if owner and (first_start or is_new(member)):
        yield MakeUser(owner)
    if first_start:
        yield MakeDirectory(member.paths.data, DIRECTORY_MODE, owner=owner)
    if is_new(member):
        for folder in dict.fromkeys(posixpath.dirname(file.path) for file in files):
            if not member.host.has(folder):
                yield MakeDirectory(folder, DIRECTORY_MODE, owner=owner)
