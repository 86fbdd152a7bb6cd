"""Can the API servers read what is stored, and are Secrets encrypted?"""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import BOTH, HOST, Check, Checks, Finding, Findings, MemberState
from nornir_etcd.etcd.encryption import IDENTITY, KMS
from nornir_etcd.etcd.encryption_counts import SECRETS, EncryptionCount
from nornir_etcd.model.encryption import EncryptionState, Mismatch, ServerKeys, StoredValue, mismatches
from nornir_etcd.model.encryption_config import key_label
from nornir_etcd.plan.apiserver.reliance import apiserver_on
from nornir_etcd.report.figures import plural
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.lineage import Newest

RULE = "https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/"
REWRITE = "kubectl get secrets --all-namespaces -o json | kubectl replace -f -"
NEW_PROOF = "run `nornir-etcd backup create` and `nornir-etcd backup check --rehearse`"

check = Checks()


def _with_secrets(facts: ClusterFacts, _subject: str) -> bool:
    """Only in `verify` and `nightly`, if the cluster has Secrets of an API server on its hosts."""
    seen = facts.encryption
    if seen is None:
        return False
    return any(server.path for server in seen.servers) if isinstance(seen.sample, Unknown) else bool(seen.sample)


def _with_counts(facts: ClusterFacts, _subject: str) -> bool:
    """Only in `verify` and `nightly`, if a test restore has counted values of an API server on the hosts."""
    return facts.encryption is not None and bool(counts_of(facts.backups))


def counts_of(newest: "Maybe[Newest] | None") -> tuple[EncryptionCount, ...]:
    """Return what the last test restore has counted."""
    return (newest.proof.encryption or ()) if newest and not isinstance(newest, Unknown) and newest.proof else ()


@check.member("encryption.unreadable", BOTH, "critical", only=_with_secrets, rule=RULE)
def _unreadable(check: Check, member: MemberState) -> Findings:
    """Does the API server on the host have the keys for the stored values?

    This reads a sample of the Secrets, and an example of each key that the last test restore has counted. Values of a
    KMS are not judged.

    Severity: critical if the API server cannot read a value: every list of that resource then fails with HTTP 500. A
    warning if it may still have the key in memory, and loses it at its next start.

    Cause: A key, or the provider `identity` for plain values, was removed or replaced before all values were written
    again. Or the data was restored from a backup with other keys.

    Remedy: Put the key back into the EncryptionConfiguration, after the first one, and restart the API server.
    """
    seen = _seen(check)
    server = next((server for server in seen.servers if server.host == member.name), None)
    if server is None:
        return ()
    sample = [value for value in check.require(seen.sample, "no values could be read") if server.serves(value)]
    lacking = [value for value in sample if server.lacks(value)]
    failing = [value for value in sample if server.answers.get(value.name) is False]
    # An API server that reads a value although its file lacks the key has not loaded that file.
    if not failing and not server.is_outdated and not any(server.answers.get(value.name) for value in lacking):
        failing = lacking
    if failing:
        return _cannot_read(check, server, failing)
    if lacking:
        fault = f"after its next start, its API server cannot read {_values_text(check, lacking)}"
        return check.warning(fault, f"add {_keys_text(lacking)} to {server.path} again", example=lacking[0].name)
    if not sample:
        return ()
    remedy = "correct the file, or write each key on one line"
    check.require(server.config, f"the API server's keys in {server.path} could not be read", remedy)
    return check.ok(f"its API server lacks no key for a sample of {plural(len(sample), 'value')}")


def _cannot_read(check: Check, server: ServerKeys, values: Sequence[StoredValue]) -> Finding:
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


def _with_file(facts: ClusterFacts, name: str) -> bool:
    """Only in `verify` and `nightly`, if the EncryptionConfiguration of the host's API server was read."""
    servers = facts.encryption.servers if facts.encryption else ()
    return any(server.host == name and server.path and not isinstance(server.config, Unknown) for server in servers)


@check.member("encryption.unloaded", HOST, "warning", only=_with_file, rule=RULE)
def _unloaded(check: Check, member: MemberState) -> Finding:
    """Has the API server on the host started since its EncryptionConfiguration last changed?

    Until then, nothing shows that a key was replaced under its old name, and afterwards no Secret can be listed. An API
    server with `--encryption-provider-config-automatic-reload` needs no restart, and gets no warning.

    Cause: The file was written or replaced, or got another mode or owner, after the API server's container was created.

    Remedy: Compare the file with an earlier copy, and put back each key that stored values still need. Only then
    restart the API servers, one at a time.
    """
    server = next(server for server in _seen(check).servers if server.host == member.name)
    if not server.is_outdated:
        return check.ok(f"no change of {server.path} waits for a restart of the API server")
    fault = f"{server.path} has changed since the API server started, and may no longer open the stored values"
    remedy = "check that it still has each key in use, with the same secret; only then restart one API server at a time"
    return check.warning(fault, remedy)


@check.cluster("encryption.keys", HOST, "critical", only=_with_secrets, rule=RULE)
def _keys(check: Check) -> Findings:
    """Can each API server read what the others write?

    The hosts compute salted fingerprints of their keys, so two different keys with the same name are found too.

    Severity: critical, or a warning if one of the two API servers has not loaded its changed file yet.

    Cause: A new key became the first one before all API servers had it, or each host has generated its own key.

    Remedy: Give every API server all keys, and restart them. Only then make the same key the first one everywhere.
    """
    servers = [server for server in _seen(check).servers if not isinstance(server.config, Unknown)]
    found = list(mismatches(servers))
    if not found:
        is_compared = len(servers) > 1 and any(server.path for server in servers)
        hosts = ", ".join(server.host for server in servers)
        return check.ok(f"the API servers on {hosts} have the keys that the others write with") if is_compared else ()
    remedy = "add the key to the EncryptionConfiguration of every API server, after the first key, and restart them"
    if present := [one for one in found if not one.writer.is_outdated and not one.reader.is_outdated]:
        return check.critical(_mismatch_text(present), remedy)
    return check.warning(f"once the changed files are loaded, {_mismatch_text(found)}", remedy)


def _mismatch_text(found: Sequence[Mismatch]) -> str:
    first = found[0]
    same = [one for one in found if one.key == first.key and one.resource == first.resource]
    writers = ", ".join(dict.fromkeys(one.writer.host for one in same))
    readers = ", ".join(dict.fromkeys(one.reader.host for one in same))
    resource = "*." if first.resource == "*" else first.resource
    text = f"the API server on {writers} writes {resource} with {first.key.label}, which is missing on {readers}"
    return f"{text}: the key of that name on {first.reader.host} is another one" if first.has_namesake else text


@check.cluster("encryption.backup", HOST, "warning", only=_with_counts)
def _backup(check: Check) -> Findings:
    """Do the API servers still have the keys for the newest backup that a test restore has proven?

    Only the names of the keys are compared.

    Cause: A key was removed after the backup was made. After a restore, the values under it would be unreadable.

    Remedy: Run `nornir-etcd backup create` and `nornir-etcd backup check --rehearse`. Keep a copy of the former key for
    as long as you keep the older backups.
    """
    servers = _seen(check).servers
    if any(isinstance(apiserver_on(member), Unknown) for member in check.state.members):
        return ()  # that one may have the keys
    values = [StoredValue.of(row) for row in counts_of(check.facts.backups) if row.provider not in {IDENTITY, KMS}]
    readers = {value: own for value in values if (own := [server for server in servers if server.serves(value)])}
    if lost := [value for value, own in readers.items() if all(server.lacks(value) for server in own)]:
        fault = f"the newest proven backup needs {_keys_text(lost)}, which no API server has any longer"
        return check.warning(fault, f"keep a copy of the key for the older backups, and {NEW_PROOF}")
    if not readers or any(isinstance(server.config, Unknown) for server in servers):
        return ()
    return check.ok("the API servers have the keys that the newest proven backup names")


@check.cluster("encryption.plain", BOTH, "advice", only=_with_secrets, rule=RULE)
def _plain(check: Check) -> Findings:
    """Are Secrets encrypted in etcd?

    Cause: The API servers have no `--encryption-provider-config`, as kubeadm sets them up. Or Secrets were not written
    again after encryption was turned on. Anyone who gets a disk or an unencrypted backup can read them.

    Remedy: Turn on encryption at rest, and write all Secrets again.
    """
    seen = _seen(check)
    sample = [] if isinstance(seen.sample, Unknown) else [value for value in seen.sample if value.resource == SECRETS]
    plain = [value for value in sample if value.encryption.provider == IDENTITY]
    if not plain:
        return check.ok(f"a sample of {plural(len(sample), 'Secret')} is encrypted") if sample else ()
    firsts = [server.keys(SECRETS)[:1] for server in seen.servers if server.serves(plain[0])]
    # Reports show only the remedy of an advice.
    if all(keys and keys[0].provider != IDENTITY for keys in firsts):
        fault = "some Secrets are still stored in plain text"
        return check.advice(fault, f"{fault}; to encrypt them, run `{REWRITE}`", example=plain[0].name)
    fault = "Secrets are stored in plain text"
    return check.advice(fault, f"{fault}; to encrypt them, see {RULE}", example=plain[0].name)


def _seen(check: Check) -> EncryptionState:
    return check.facts.encryption or EncryptionState((), ())


def _keys_text(values: Sequence[StoredValue]) -> str:
    return " and ".join(dict.fromkeys(key_label(value.encryption) for value in values))


def _values_text(check: Check, values: Sequence[StoredValue]) -> str:
    """Return resource and key of the first of some values, and how many there were in the last test restore."""
    first = values[0]
    how = "in plain text" if first.encryption.provider == IDENTITY else f"under {key_label(first.encryption)}"
    kind = first._replace(name="", head=b"")
    count = sum(row.count for row in counts_of(check.facts.backups) if StoredValue.of(row)._replace(name="") == kind)
    counted = f" ({count:,} in the last test restore)" if count else ""
    return f"{first.resource} {how}{counted}, such as {first.name}"
