"""Gives the controller the CA of an adopted cluster that its tool has built again. No host is changed."""

from contextlib import suppress
from datetime import UTC, datetime

from nornir.core.task import Result, Task

from nornir_etcd.apply.data.apiserver_keys import read_contents
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import load_authority
from nornir_etcd.pki.certificate import only_certificates
from nornir_etcd.pki.leaf import issue
from nornir_etcd.pki.store_content import CA_CERTIFICATES, CA_KEYS
from nornir_etcd.plan.certificates.issue import controller_request
from nornir_etcd.plan.certificates.lending import client_certificates
from nornir_etcd.signers.passphrase import ca_passphrase
from nornir_etcd.signers.replacement import CLIENT_FILES, replace_cas
from nornir_etcd.signers.store import store_of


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
    now = datetime.now(tz=UTC)
    ca = only_certificates(member.host.texts[member.paths.trusted_ca].encode())
    key_path = member.paths.ca_keys[member.paths.trusted_ca]
    passphrase = ca_passphrase(member.settings) if copies_key else None
    files = {}
    with suppress(PkiError):  # The key is missing, belongs to another CA, or has a passphrase.
        key = keys.first_key(read_contents(task, cluster, [key_path]).get(key_path, b""))
        authority = load_authority(ca, key, now=now)
        names = member.flag("client-cert-allowed-hostname").split(",")[:1]
        client = issue(authority, controller_request(cluster).with_names(filter(None, names)), now=now)
        files = dict(zip(CLIENT_FILES, (client.certificate_pem, client.key_pem), strict=True))
        if copies_key:
            files[CA_KEYS[0]] = keys.dump_key(authority.key, passphrase) if passphrase else key
    files = (files or _copy_client(task, cluster, member, now)) | {CA_CERTIFICATES[0]: ca}
    note = replace_cas(store.directory, files)
    lines = [f"+ {store.directory / name}\n" for name in files]
    return Result(task.host, diff="".join(lines), result=note)


def _copy_client(task: Task, cluster: Cluster, member: MemberState, now: datetime) -> dict[str, bytes]:
    """Return a client certificate of the host and its key, by their names in the controller's folder."""
    for path in client_certificates(member.paths, member.host.texts, now):
        key_path = member.paths.pairs[path]
        if key := keys.first_key(read_contents(task, cluster, [key_path]).get(key_path, b"")):
            return dict(zip(CLIENT_FILES, (only_certificates(member.host.texts[path].encode()), key), strict=True))
    raise PkiError(
        "neither the key of etcd's CA nor a valid client certificate was found",
        host=member.name,
        remedy=f"put the CA and a client certificate into {member.settings.generate_certs_dir}",
    )
