"""Renews certificates in clusters that another tool built, keeping their names, usages, paths, modes and owners."""

import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from nornir.core.task import Result, Task

from nornir_etcd.apply.certificates.served import await_served
from nornir_etcd.apply.task_host import write_to_host
from nornir_etcd.etcd.urls import PEER_PORT
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation, FileState
from nornir_etcd.model.paths import CERTIFICATE_MODE, DIRECTORY_MODE, KEY_MODE, former_ca
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.pki.authority import Authority
from nornir_etcd.pki.keys import PrivateKey, load_key, without_keys
from nornir_etcd.pki.leaf import Leaf, issue
from nornir_etcd.pki.reissue import reissue
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates.ca_files import expected_ca_files, is_new
from nornir_etcd.plan.certificates.copies import (
    existing_certificates,
    host_not_in_inventory,
)
from nornir_etcd.plan.certificates.existing import is_unsafe_link, missing_ca_keys, renewal_reasons
from nornir_etcd.plan.certificates.existing_certificate import CertificateCopy, ExistingCertificate
from nornir_etcd.plan.certificates.judgement import is_closed_to_etcd
from nornir_etcd.plan.desired import Renewal
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.push import MakeDirectory, MakeUser, WriteFile


def renew_existing(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None,
    renewal: Renewal,
    *,
    dry_run: bool | None = None,
) -> Result:
    """Reissue the host's certificates that are due for renewal, with the existing CA. The host is not changed.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts, with the present certificates.
        renewal: which certificates to renew early.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if a certificate was due; the diff has the reasons.

    Raises:
        PkiError: a certificate cannot be issued, or the folder cannot be written.
    """
    store = store_of(cluster)
    now = datetime.now(tz=UTC)
    diff = ""
    state = _state_of_all_hosts(cluster, observation)
    content = store.read()
    certificates = existing_certificates(state, content)
    reasons = renewal_reasons(certificates, now, renewal)
    new_keys: dict[tuple[str, str], PrivateKey] = {}
    for certificate in certificates:
        is_own = certificate.owner == task.host.name and not host_not_in_inventory(certificate, state)
        if is_own and certificate.name in reasons:
            diff += f"{certificate.name}.pem: {reasons[certificate.name]}\n"
            if not task.is_dry_run(dry_run):
                authority = store.authority(now=now, name=certificate.signer(content))
                leaf = renewed_leaf(certificate, authority, now, new_keys.get(certificate.key_file))
                new_keys[certificate.key_file] = load_key(leaf.key_pem, test_primes=False)
                store.write_leaf(certificate.name, leaf, certificate.fingerprints)
    return Result(task.host, changed=bool(diff), diff=diff)


def _state_of_all_hosts(cluster: Cluster, observation: ClusterObservation | None) -> ClusterState:
    """Return the cluster's state. One host's state is not enough, because hosts may share a certificate."""
    if observation is None:
        problem = f"another tool built {cluster.name}, so its certificates cannot be changed host by host"
        raise PkiError(problem, remedy="use `nornir-etcd certs`, or nornir_etcd.certs(nr)")
    return cluster_state(cluster, observation)


def renewed_leaf(
    certificate: ExistingCertificate, authority: Authority, now: datetime, key: PrivateKey | None = None
) -> Leaf:
    """Return a new certificate like the template, without its flaws. `key` is the new key, if it shares one."""
    request = certificate.request
    has_template = certificate.template.info is not None
    model = certificate.template.pem if has_template else issue(authority, request, now=now).certificate_pem
    exchange = certificate.replace_name
    return reissue(authority, model, request, now=now, exchange=exchange, usages=certificate.usages, key=key)


def place_renewed(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None,
    *,
    first_start: bool,
    dry_run: bool | None = None,
) -> Result:
    """Copy the renewed certificates to the host, and check that the member serves them.

    Each file is replaced by one rename, the key directly before its certificate. It keeps its mode and owner.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts.
        first_start: also create the data directory. Only for new members.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if something differed; the diff names it.

    Raises:
        PkiError: the controller's folder cannot be read.
        StepFailed: the member does not serve the new certificates.
        RemoteError: the host could not be changed.
    """
    state = _state_of_all_hosts(cluster, observation)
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
    cas = expected_ca_files(member, state, store)
    ca_keys = missing_ca_keys(member, state, store)
    lines = [*(ca.reason for ca in cas.values()), *(f"{path} is absent" for path in ca_keys)]
    lines += [reason for _, _, reason in stale]
    if first_start:
        lines.append(f"{member.paths.data} is to be prepared")
    if lines and not task.is_dry_run(dry_run):
        files = [file for path, ca in cas.items() for file in _ca_files(member, path, ca.content)]
        files += [WriteFile(path, store.ca.key or b"", KEY_MODE) for path in ca_keys]
        files += [file for certificate, copy, _ in stale for file in _renewed_files(certificate, copy)]
        files = list({file.path: file for file in files}.values())  # Two certificates may share a key.
        write_to_host(task, [*_missing_folders(member, files, first_start=first_start), *files])
        numbers = {"client": member.client_port, "peer": PEER_PORT}
        pairs = {port: certificate.pair or Pair() for certificate, copy, _ in stale for port in copy.ports}
        await_served(task, member, {numbers[port]: pair.certificate or b"" for port, pair in pairs.items()})
    return Result(task.host, changed=bool(lines), diff="".join(f"{line}\n" for line in lines))


def _renewed_files(certificate: ExistingCertificate, copy: CertificateCopy) -> Iterator[WriteFile]:
    """Yield the renewed key and certificate for a host, with the mode and owner of the files that they replace.

    A new host has no such files, so the files of an existing member serve as the model.
    """
    member = copy.member
    model = certificate.template if is_new(member) else copy
    pair = certificate.pair or Pair()
    for path, model_path, pem, mode in (
        (copy.key, model.key, pair.key, KEY_MODE),
        (copy.path, model.path, pair.certificate, CERTIFICATE_MODE),
    ):
        file = model.member.host.files.get(model_path) or FileState("absent")
        # The IDs of users may differ between hosts, except for root's.
        is_kept = file.owner == "0:0" or (model is copy and bool(file.owner))
        is_kept = is_kept and not (copy.is_served and is_closed_to_etcd(member, path))
        owner = file.owner if is_kept else member.paths.user
        yield _replacement(member, WriteFile(path, pem or b"", file.mode or mode, owner=owner))


def _ca_files(member: MemberState, path: str, content: bytes) -> Iterator[WriteFile]:
    """Yield a CA file with the mode and owner of the present one, after a copy of that one."""
    if path in member.host.texts:
        former = without_keys(member.host.texts[path].encode())
        yield WriteFile(former_ca(path), former, CERTIFICATE_MODE)
    yield _replacement(member, WriteFile(path, content, CERTIFICATE_MODE, keeps_access=True))


def _replacement(member: MemberState, file: WriteFile) -> WriteFile:
    """Return the item that writes a file, or the file behind it if it is a link.

    Raises:
        PkiError: it is a link that root does not own.
    """
    if is_unsafe_link(member, file.path):
        problem = f"{file.path} is a link that root does not own"
        raise PkiError(problem, host=member.name, remedy="if it leads to the right file, run `chown -h root` on it")
    real = member.host.real_path(file.path)
    # The Pods of the Ansible role mount single files, not their folder.
    is_mounted = not {file.path, real}.isdisjoint(mount.host_path for mount in member.mounts)
    return replace(file, path=real, is_mounted=is_mounted)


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
