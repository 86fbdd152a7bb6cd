"""Decides what the API servers need to serve restored data: the keys that decrypt it, and those that check its tokens.

A control plane that was built again has new keys. A restore adds the missing ones from the backup, and never removes
or replaces one. What is certainly lost needs the operator's consent. What cannot be checked is only a warning.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.model.encryption import ServerKeys
from nornir_etcd.model.encryption_config import EncryptionConfig
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.key_files import KeyFiles, SavedKeys, ca_fingerprints
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.pki.keys import contains_key
from nornir_etcd.plan.apiserver.storage import storing_servers
from nornir_etcd.plan.data.key_additions import CONFIG_FLAG, KeyAdditions, token_keys_label
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.restore_keys import encryption_additions, unchecked_values, unreadable_values
from nornir_etcd.plan.data.restore_notes import is_continuing, is_started_anew
from nornir_etcd.unknown import Maybe, Unknown

TOKEN_FLAG = "--service-account-key-file"  # noqa: S105 - the name of a flag


def with_key_plan(
    restoration: Restoration,
    state: ClusterState,
    counts: Sequence[EncryptionCount],
    saved: SavedKeys,
    files: Mapping[str, KeyFiles],
) -> Restoration:
    """Return the restoration with the keys to add, and with the losses and warnings that remain.

    Args:
        restoration: the data to restore.
        state: the cluster's state.
        counts: how the data's values are encrypted.
        saved: the keys in the backup.
        files: the files of the API servers that could be read, by host.
    """
    servers = _servers(state, files)
    planned = {server.host: encryption_additions(counts, server, files.get(server.host), saved) for server in servers}
    additions = {host: added for host, added in planned.items() if isinstance(added, KeyAdditions) and added.text}
    unreadable = tuple(unreadable_values(counts, servers, saved, planned))
    warnings = [*restoration.key_warnings, *unchecked_values(counts, servers)]
    if unreadable:
        warnings.append("an API server cannot list such objects until it has their key, or `etcdctl del` deletes them")
    restoration = restoration._replace(
        key_additions=additions, losses=(*restoration.losses, *unreadable), key_warnings=tuple(warnings)
    )
    restoration = _with_lasting_flag(restoration, state, saved, files)
    checking = [server.host for server in servers if server.stores("serviceaccounts")]
    return _with_token_keys(restoration, state, saved, {host: files.get(host) for host in checking})


def _with_lasting_flag(
    restoration: Restoration, state: ClusterState, saved: SavedKeys, files: Mapping[str, KeyFiles]
) -> Restoration:
    """Return the restoration with what keeps a new --encryption-provider-config when the manifests are written again.

    kubeadm writes them from a ConfigMap, which the restore replaces too. With the flag there, an API server that joins
    does not start until its host has the file: `kubeadm join` only copies CAs and sa.key (certsToTransfer in
    cmd/kubeadm/app/phases/copycerts/copycerts.go). Without it, that one would start, and fail to read the Secrets.
    """
    flagged = {host for host, added in restoration.key_additions.items() if added.sets_flag}
    flags = {own.new_config_path if host in flagged else own.server.encryption_config for host, own in files.items()}
    new_paths = {own.new_config_path for own in files.values()}
    is_kubeadms = state.members[0].settings.etcd_preset == "kubeadm"
    if is_kubeadms and len(flags) == 1 and flags == new_paths:
        path = flags.pop()
        copy = f"before `kubeadm join --control-plane`, copy {path} from {min(files)} to the new host, with mode 0600"
        warning = f"{copy}: kubeadm does not copy it, and the API server does not start without it"
        return restoration._replace(kubeadm_key_file=path, key_warnings=(*restoration.key_warnings, warning))
    paths = {files[host].new_config_path for host in flagged}
    where = "the tool that writes the API server's manifest"
    if is_kubeadms:
        where = "the ConfigMap kubeadm-config, with a volume for that file"
        if saved.config is not None:  # The restored ConfigMap has the flag of the backup's API servers, or none.
            paths = flags - {""}
    warnings = (
        f"before the next upgrade of Kubernetes, set --{CONFIG_FLAG} to {path} in {where}"
        for path in sorted(paths - saved.config_paths)
    )
    return restoration._replace(key_warnings=(*restoration.key_warnings, *warnings))


def _with_token_keys(
    restoration: Restoration, state: ClusterState, saved: SavedKeys, files: Mapping[str, KeyFiles | None]
) -> Restoration:
    """Return the restoration with the token keys that the API servers on these hosts get, or why they do not."""
    additions = dict(restoration.key_additions)
    losses = list(restoration.losses)
    warnings = list(restoration.key_warnings)
    has_other_ca = _has_other_ca(state, saved)
    is_rebuilt = has_other_ca or is_started_anew(state, restoration)
    for host, own in files.items() if saved.token_keys else ():
        tokens = _token_additions(host, own, saved, is_rebuilt=is_rebuilt)
        if isinstance(tokens, Fault):
            losses.append(tokens)
        elif isinstance(tokens, str):
            warnings.append(tokens)
        elif tokens.token_ids:
            added = additions.get(host, tokens)
            additions[host] = added._replace(token_path=tokens.token_path, token_ids=tokens.token_ids)
    if files and not saved.token_keys and not is_continuing(state, restoration):
        lack = f"{restoration.name} supplies no key for the tokens of service accounts"
        warnings.append(f"{lack}: if sa.key has changed since, the stored tokens are rejected")
    if has_other_ca:
        consequence = "users need new kubeconfigs, and other nodes must join again"
        if state.members[0].settings.etcd_preset == "kubeadm":  # The restored ConfigMap cluster-info has the old CA.
            consequence += ", after `kubeadm init phase bootstrap-token` has published the new CA"
        warnings.append(f"the CA of Kubernetes is not the backup's: {consequence}")
    elif any(added.token_ids for added in additions.values()):
        warnings.append("the CA of Kubernetes is not new, so check that no added token key was retired on purpose")
    return restoration._replace(key_additions=additions, losses=tuple(losses), key_warnings=tuple(warnings))


def _servers(state: ClusterState, files: Mapping[str, KeyFiles]) -> list[ServerKeys]:
    """Return the API servers that use the cluster, even if an unfinished restore has stopped them."""
    hosts = dict(state.observation.hosts)
    hosts |= {host: replace(hosts[host], apiserver=ApiServerState(own.server, ())) for host, own in files.items()}
    servers = storing_servers(cluster_state(state.cluster, replace(state.observation, hosts=hosts)))
    return [server._replace(config=_config_in(files.get(server.host))) for server in servers]


def _config_in(files: KeyFiles | None) -> Maybe[EncryptionConfig]:
    with suppress(ValueError):
        if files is not None:
            return files.read_config()[0]
    return Unknown("its file could not be read")


def _has_other_ca(state: ClusterState, saved: SavedKeys) -> bool:
    """Whether the hosts certainly have another CA of Kubernetes than those of the backup."""
    texts = [member.host.texts.get(member.paths.ca, "") for member in state.members]
    present = frozenset[str]().union(*(ca_fingerprints(text.encode()) for text in texts))
    return bool(present and saved.cluster_cas) and present.isdisjoint(saved.cluster_cas)


def _token_additions(
    host: str, files: KeyFiles | None, saved: SavedKeys, *, is_rebuilt: bool
) -> KeyAdditions | Fault | str:
    """Return the token keys to add on a host, or why they cannot be added, or a warning."""
    paths = files.server.token_key_files if files else ()
    if files is None or not paths or not all(path in files.contents for path in paths):
        return f"it was not checked whether the API server on {host} accepts the backup's tokens"
    missing = tuple(key_id for key_id in saved.token_keys if key_id not in files.token_keys)
    if not missing:
        return KeyAdditions()
    lack = f"the API server on {host} lacks {token_keys_label(missing)}"
    # The private half of a token key signs tokens for any service account, so adding it needs proof.
    if not is_rebuilt:
        why = "nothing shows that the control plane was built again, so it may be retired on purpose, and is not added"
        return f"{lack}: {why}; if its tokens must work, append the backup's public key to the file of {TOKEN_FLAG}"
    path = next((path for path in paths if not contains_key(files.contents[path])), None)
    if path is None:
        problem = f"stored tokens would be rejected, because {lack}, and the file of {TOKEN_FLAG} has a private key"
        steps = f"write the output of `openssl pkey -in {paths[0]} -pubout` to a file beside it"
        return Fault(problem, f"on {host}, {steps}, and give the API server that file as a second {TOKEN_FLAG}")
    return KeyAdditions(token_path=path, token_ids=missing)
