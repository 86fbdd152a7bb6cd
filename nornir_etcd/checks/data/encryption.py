"""Checks that the API servers can decrypt the stored values, and that Secrets are encrypted."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from nornir_etcd.checks import cis
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import BOTH, HOST, Check, Checks, Finding, Findings, MemberState
from nornir_etcd.etcd.encryption import IDENTITY, KMS
from nornir_etcd.etcd.encryption_counts import SECRETS, EncryptionCount
from nornir_etcd.model.encryption import EncryptionState, Mismatch, NoConfigFile, ServerKeys, StoredValue, mismatches
from nornir_etcd.model.encryption_config import key_label
from nornir_etcd.plan.apiserver.reliance import apiserver_on
from nornir_etcd.report.figures import plural
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.lineage import NewestBackups

RULE = "https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/"
REWRITE = "kubectl get secrets --all-namespaces -o json | kubectl replace -f -"
TEST_RESTORE_REMEDY = "run `nornir-etcd backup create` and `nornir-etcd backup check --rehearse`"

check = Checks()


def _has_secrets(facts: ClusterFacts, _subject: str) -> bool:
    """Only in `verify` and `nightly`, if the cluster has Secrets of an API server on its hosts."""
    encryption = facts.encryption
    if encryption is None:
        return False
    if isinstance(encryption.sample, Unknown):
        return facts.has_selection or any(server.path for server in encryption.servers)
    return bool(encryption.sample)


def _has_counts(facts: ClusterFacts, _subject: str) -> bool:
    """Only in `verify` and `nightly`, if a test restore has counted values of an API server on the hosts."""
    return facts.encryption is not None and bool(last_encryption_counts(facts.backups))


def last_encryption_counts(newest: "Maybe[NewestBackups] | None") -> tuple[EncryptionCount, ...]:
    """Return the numbers of values by resource and encryption key that the last test restore has found."""
    return (newest.proof.encryption or ()) if newest and not isinstance(newest, Unknown) and newest.proof else ()


def _may_lack_keys(facts: ClusterFacts, name: str) -> bool:
    """Only in `verify` and `nightly`, if the cluster has Secrets of an API server on its hosts, or one lacks a file."""
    servers = facts.encryption.servers if facts.encryption else ()
    return _has_secrets(facts, name) or any(isinstance(server.config, NoConfigFile) for server in servers)


@check.member("encryption.unreadable", BOTH, "critical", only=_may_lack_keys, rule=RULE)
def _check_unreadable(check: Check, member: MemberState) -> Findings:
    """Does the API server on the host have the keys for the stored values?

    This reads a sample of the Secrets, and an example of each key that the last test restore has counted. Values of a
    KMS are not checked.

    The host also requests up to 6 Secrets and `kube-system/nornir-etcd-absent` from its API server, with the kubelet
    client certificate, and returns only the HTTP status. Without curl or that permission, only the names of keys are
    compared.

    Severity: critical if the API server cannot read a value: every list of that resource then fails with HTTP 500. A
    warning if it may still have the key in memory, and loses it at its next start.

    Cause: A key, or the provider `identity` for plain values, was removed or replaced before all values were written
    again. Or the data was restored from a backup with other keys. Or the host lacks the whole file, which
    `kubeadm join` does not copy: its API server then does not start.

    Remedy: Put the key back into the EncryptionConfiguration, after the first one, and restart the API server. Copy a
    missing file from another host.
    """
    encryption = _encryption_state(check)
    server = next((server for server in encryption.servers if server.host == member.name), None)
    if server is None:
        return ()
    if isinstance(server.config, NoConfigFile):
        return _missing_file_finding(check, server)
    sample = [value for value in check.require(encryption.sample, "no values could be read") if server.serves(value)]
    lacking = [value for value in sample if server.lacks(value)]
    failing = [value for value in sample if server.answers.get(value.name) is False]
    # An API server that reads a value although its file lacks the key has not loaded that file.
    if not failing and not server.is_outdated and not any(server.answers.get(value.name) for value in lacking):
        failing = lacking
    if failing:
        return _unreadable_finding(check, server, failing)
    if lacking:
        fault = f"after its next start, its API server cannot read {_values_text(check, lacking)}"
        return check.warning(fault, f"add {_keys_text(lacking)} to {server.path} again", example=lacking[0].name)
    if not sample:
        return ()
    remedy = "correct the file, or write each key on one line"
    check.require(server.config, f"the API server's keys in {server.path} could not be read", remedy)
    return check.ok(f"its API server lacks no key for a sample of {plural(len(sample), 'value')}")


def _missing_file_finding(check: Check, server: ServerKeys) -> Finding:
    """Return the finding for a host that lacks its API server's EncryptionConfiguration."""
    sources = (other for other in _encryption_state(check).servers if not isinstance(other.config, Unknown))
    remedy = f"put {server.path} back, with the keys of the stored values"
    if source := next((other for other in sources if other.path), None):
        remedy = f"copy {source.path} from {source.host} to {server.path} on {server.host}, with mode 0600"
        if check.state.members[0].settings.etcd_preset == "kubeadm":
            remedy += "; `kubeadm join` does not copy it"
    if any(server.answers.values()):
        return check.warning(f"its API server would not start again: {server.path} is missing", remedy)
    return check.critical(f"its API server cannot start: {server.path} is missing", remedy)


def _unreadable_finding(check: Check, server: ServerKeys, values: Sequence[StoredValue]) -> Finding:
    fault = f"its API server cannot read {_values_text(check, values)}"
    check = check.showing(example=values[0].name)
    if lacking := [value for value in values if server.lacks(value)]:
        keys = _keys_text(lacking)
        if not server.path:
            return check.critical(fault, f"give it --encryption-provider-config with a file that has {keys}")
        return check.critical(fault, f"add {keys} to {server.path}, after the first key, and restart the API server")
    if server.is_outdated:
        return check.critical(fault, f"restart the API server: {server.path} has changed since it started")
    remedy = f"see the API server's log; if {server.path} has another key under that name, add the original one"
    return check.critical(f"{fault}: it answers HTTP 500", remedy)


def _has_configuration(facts: ClusterFacts, name: str) -> bool:
    """Only in `verify` and `nightly`, if the EncryptionConfiguration of the host's API server was read."""
    servers = facts.encryption.servers if facts.encryption else ()
    configs = [server.config for server in servers if server.host == name and server.path]
    return any(facts.has_selection or not isinstance(config, Unknown) for config in configs)


@check.member("encryption.unloaded", HOST, "warning", only=_has_configuration, rule=RULE)
def _check_unloaded(check: Check, member: MemberState) -> Finding:
    """Has the API server on the host started since its EncryptionConfiguration last changed?

    Until then, nothing shows that a key was replaced under its old name, and afterwards no Secret can be listed. An API
    server with `--encryption-provider-config-automatic-reload` needs no restart, and gets no warning.

    Cause: The file was written or replaced, or got another mode or owner, after the API server's container was created.

    Remedy: Compare the file with an earlier copy, and put back each key that stored values still need. Only then
    restart the API servers, one at a time.
    """
    server = next(server for server in _encryption_state(check).servers if server.host == member.name)
    check.require(server.config, f"{server.path} could not be read")
    if not server.is_outdated:
        return check.ok(f"no change of {server.path} waits for a restart of the API server")
    fault = f"{server.path} has changed since the API server started, and may no longer open the stored values"
    remedy = "check that it still has each key in use, with the same secret; only then restart one API server at a time"
    return check.warning(fault, remedy)


@check.cluster("encryption.keys", HOST, "critical", only=_has_secrets, rule=RULE)
def _check_keys(check: Check) -> Findings:
    """Can each API server read what the others write?

    The hosts compute salted fingerprints of their keys, so two different keys with the same name are found too.

    Severity: critical, or a warning if one of the two API servers has not loaded its changed file yet.

    Cause: A new key became the first one before all API servers had it, or each host has generated its own key.

    Remedy: Give every API server all keys, and restart them. Only then make the same key the first one everywhere.
    """
    servers = [server for server in _encryption_state(check).servers if not isinstance(server.config, Unknown)]
    key_mismatches = list(mismatches(servers))
    if not key_mismatches:
        _require_all_servers(check, with_keys=True)
        is_compared = len(servers) > 1 and any(server.path for server in servers)
        hosts = ", ".join(server.host for server in servers)
        return check.ok(f"the API servers on {hosts} have the keys that the others write with") if is_compared else ()
    remedy = "add the key to the EncryptionConfiguration of every API server, after the first key, and restart them"
    if present := [
        mismatch for mismatch in key_mismatches if not mismatch.writer.is_outdated and not mismatch.reader.is_outdated
    ]:
        return check.critical(_mismatch_text(present), remedy)
    return check.warning(f"once the changed files are loaded, {_mismatch_text(key_mismatches)}", remedy)


def _mismatch_text(key_mismatches: Sequence[Mismatch]) -> str:
    first = key_mismatches[0]
    same = [
        mismatch for mismatch in key_mismatches if mismatch.key == first.key and mismatch.resource == first.resource
    ]
    writers = ", ".join(dict.fromkeys(mismatch.writer.host for mismatch in same))
    readers = ", ".join(dict.fromkeys(mismatch.reader.host for mismatch in same))
    resource = "*." if first.resource == "*" else first.resource
    text = f"the API server on {writers} writes {resource} with {first.key.label}, which is missing on {readers}"
    return f"{text}: the key of that name on {first.reader.host} is another one" if first.has_namesake else text


@check.cluster("encryption.backup", HOST, "warning", only=_has_counts)
def _check_backup(check: Check) -> Findings:
    """Do the API servers still have the keys for the newest backup that has passed a test restore?

    Only the names of the keys are compared.

    Cause: A key was removed after the backup was made. After a restore, the values under it would be unreadable.

    Remedy: Run `nornir-etcd backup create` and `nornir-etcd backup check --rehearse`. Keep a copy of the old key for
    as long as you keep the older backups.
    """
    servers = _encryption_state(check).servers
    _require_all_servers(check, with_keys=True)
    if any(isinstance(apiserver_on(member), Unknown) for member in check.state.members):
        return ()  # The API server that could not be read may have the keys.
    values = [
        StoredValue.of(row)
        for row in last_encryption_counts(check.facts.backups)
        if row.provider not in {IDENTITY, KMS}
    ]
    readers = {
        value: serving for value in values if (serving := [server for server in servers if server.serves(value)])
    }
    if lost := [value for value, serving in readers.items() if all(server.lacks(value) for server in serving)]:
        fault = f"the newest tested backup needs {_keys_text(lost)}, which no API server has any longer"
        return check.warning(fault, f"keep a copy of the key for the older backups, and {TEST_RESTORE_REMEDY}")
    if not readers or any(isinstance(server.config, Unknown) for server in servers):
        return ()
    return check.ok("the API servers have the keys that the newest tested backup names")


@check.cluster("encryption.plain", BOTH, "advice", only=_has_secrets, rule=RULE)
def _check_plain(check: Check) -> Findings:
    """Are Secrets encrypted in etcd?

    Cause: The API servers have no `--encryption-provider-config`, as kubeadm sets them up. Or Secrets were not written
    again after encryption was turned on. Anyone who gets a disk or an unencrypted backup can read them.

    Remedy: Turn on encryption at rest, and write all Secrets again.
    """
    encryption = _encryption_state(check)
    sample = (
        []
        if isinstance(encryption.sample, Unknown)
        else [value for value in encryption.sample if value.resource == SECRETS]
    )
    plain = [value for value in sample if value.encryption.provider == IDENTITY]
    if check.facts.has_selection:  # Otherwise, `encryption.unreadable` reports that.
        check.require(encryption.sample)
    if not plain:
        _require_all_servers(check, with_keys=False)
        return check.ok(f"a sample of {plural(len(sample), 'Secret')} is encrypted") if sample else ()
    writing_keys = [server.keys(SECRETS)[:1] for server in encryption.servers if server.serves(plain[0])]
    if all(server.path for server in encryption.servers):
        check = check.showing(**cis.failing(["1.2.28"]))
    # For advice, reports show only the remedy, so the remedy repeats the message.
    if all(keys and keys[0].provider != IDENTITY for keys in writing_keys):
        fault = "some Secrets are still stored in plain text"
        return check.advice(fault, f"{fault}; to encrypt them, run `{REWRITE}`", example=plain[0].name)
    fault = "Secrets are stored in plain text"
    return check.advice(fault, f"{fault}; to encrypt them, see {RULE}", example=plain[0].name)


def _encryption_state(check: Check) -> EncryptionState:
    return check.facts.encryption or EncryptionState((), ())


def _require_all_servers(check: Check, *, with_keys: bool) -> None:
    """End a check that the user has named if an API server was not read. Otherwise, another check reports that."""
    if not check.facts.has_selection:
        return
    for member in check.state.members:
        check.require(apiserver_on(member))
    for server in _encryption_state(check).servers if with_keys else ():
        check.require(server.config, f"{server.path} on {server.host} could not be read")


def _keys_text(values: Sequence[StoredValue]) -> str:
    return " and ".join(dict.fromkeys(key_label(value.encryption) for value in values))


def _values_text(check: Check, values: Sequence[StoredValue]) -> str:
    """Describe the first value's resource and encryption key, and how many such values the last test restore found."""
    first = values[0]
    how = "in plain text" if first.encryption.provider == IDENTITY else f"under {key_label(first.encryption)}"
    kind = first._replace(name="", head=b"")
    count = sum(
        row.count
        for row in last_encryption_counts(check.facts.backups)
        if StoredValue.of(row)._replace(name="") == kind
    )
    counted = f" ({count:,} in the last test restore)" if count else ""
    return f"{first.resource} {how}{counted}, such as {first.name}"
