"""Gives the controller the CA of an adopted cluster that its tool has built again. No host is changed."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timezone
from pathlib import Path

from nornir.core.task import Result, Task

from nornir_etcd.apply.data.apiserver_keys import read_contents
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import load_authority
from nornir_etcd.pki.certificate import describe, only_certificates, trust_anchors
from nornir_etcd.pki.leaf import issue
from nornir_etcd.pki.store_content import CA_CERTIFICATES, CA_KEYS
from nornir_etcd.plan.certificates.issue import controller_request
from nornir_etcd.signers import private_files
from nornir_etcd.signers.passphrase import ca_passphrase
from nornir_etcd.signers.store import BUNDLE, TRUST, store_of

FORMER_PREFIX = "former-"
"""The prefix of the folder that keeps the former CA and its certificates, inside the controller's folder."""
_CLIENT = ("client.pem", "client-key.pem")
_FORMER = (TRUST, BUNDLE, "authorities", "members", "apiservers", *_CLIENT, *CA_KEYS, *CA_CERTIFICATES)
"""The entries that belong to a CA, in an order in which the folder stays readable while they are moved."""


def adopt_ca(task: Task, cluster: Cluster, member: MemberState, *, copies_key: bool) -> Result:
    """Put the CA of the host's etcd and a client certificate into the controller's folder. The former ones are kept.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        member: the host's member.
        copies_key: whether the controller gets the CA's key too.

    Raises:
        PkiError: the host has neither the CA's key nor a client certificate, or the folder cannot be written.
        RemoteError: the host could not be read.
    """
    store = store_of(cluster)
    now = datetime.now(tz=timezone.utc)
    ca = only_certificates(member.host.texts[member.paths.trusted_ca].encode())
    key_path = member.paths.ca_keys[member.paths.trusted_ca]
    passphrase = ca_passphrase(member.settings) if copies_key else None
    files = {}
    with suppress(PkiError):  # The key is missing, belongs to another CA, or has a passphrase.
        key = keys.first_key(read_contents(task, cluster, [key_path]).get(key_path, b""))
        authority = load_authority(ca, key, now=now)
        names = member.flag("client-cert-allowed-hostname").split(",")[:1]
        client = issue(authority, controller_request(cluster).with_names(filter(None, names)), now=now)
        files = dict(zip(_CLIENT, (client.certificate_pem, client.key_pem), strict=True))
        if copies_key:
            files[CA_KEYS[0]] = keys.dump_key(authority.key, passphrase) if passphrase else key
    files = (files or _copy_client(task, cluster, member, ca, now)) | {CA_CERTIFICATES[0]: ca}
    former = store.directory / f"{FORMER_PREFIX}{now:%Y%m%dT%H%M%SZ}"
    with private_files.lock_for_writing(store.directory):
        is_kept = _replace_files(store.directory, files, former)
    lines = [f"+ {store.directory / name}\n" for name in files]
    note = f"the former CA and its certificates are kept in {former}" if is_kept else ""
    return Result(task.host, diff="".join(lines), result=note)


def _copy_client(task: Task, cluster: Cluster, member: MemberState, ca: bytes, now: datetime) -> dict[str, bytes]:
    """Return a client certificate of the host and its key, by their names in the controller's folder."""
    for path in _client_certificates(member, ca, now):
        key_path = member.paths.pairs[path]
        if key := keys.first_key(read_contents(task, cluster, [key_path]).get(key_path, b"")):
            return dict(zip(_CLIENT, (only_certificates(member.host.texts[path].encode()), key), strict=True))
    raise PkiError(
        "neither the key of etcd's CA nor a valid client certificate was found",
        host=member.name,
        remedy=f"put the CA and a client certificate into {member.settings.generate_certs_dir}",
    )


def _client_certificates(member: MemberState, ca: bytes, now: datetime) -> Iterator[str]:
    for path in member.paths.pairs:
        pem = member.host.texts.get(path, "").encode()
        with suppress(PkiError):
            info = describe(pem)
            if trust_anchors(pem, ca) and info.allows("clientAuth") and info.not_before <= now < info.not_after:
                yield path


def _replace_files(directory: Path, files: Mapping[str, bytes], former: Path) -> bool:
    """Write the files, and keep all that belongs to the former CA in the folder `former`. Return whether there was any.

    The CA's certificate changes last, so the next run repeats an interrupted replacement.
    """
    present: Sequence[str] = [name for name in _FORMER if (directory / name).exists()]
    try:
        for name in present:
            private_files.make_private_folder(former)
            if name in files:
                private_files.write_private_file(former / name, (directory / name).read_bytes())
            else:
                (directory / name).rename(former / name)
    except OSError as error:
        raise PkiError(f"{former} cannot be written", found=error.strerror or str(error)) from error
    private_files.write_private_files(*((directory / name, content) for name, content in files.items()))
    return bool(present)
