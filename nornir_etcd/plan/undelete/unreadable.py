"""Explains why an API server cannot read a stored value.

It answers HTTP 500 for each cause, and its message may quote the decrypted value. So the message is only compared with
the errors of k8s.io/apiserver (pkg/storage/value), and never shown.
"""

import re

from nornir_etcd.etcd.encryption import IDENTITY, KMS, Encryption
from nornir_etcd.model.encryption_config import key_label

_NO_KEY = "no matching prefix found|no matching key was found|identity transformer tried to read encrypted data"
_DECRYPTION_FAILED = (
    "message authentication failed|invalid padding|invalid PKCS7 data|output array was not large enough"
)
"""The decryption errors of aesgcm, aescbc and secretbox. No cipher can tell a wrong key from a changed ciphertext."""
_TRUNCATED = "shorter than the required size|not a multiple of the block size"
_NOT_AN_OBJECT = (
    "proto:|unexpected EOF|json parse error|couldn't get version/kind|yaml:|invalid character|unexpected end of JSON"
    "|cannot unmarshal|Object '(?:Kind|apiVersion)' is missing|does not appear to be a protobuf message|illegal base64"
)
_NO_ANSWER = "rpc error: code = (?:Unavailable|DeadlineExceeded)|got unexpected nil transformer"
"""The errors for an unavailable KMS plugin. "nil transformer" means that a v2 plugin has passed no health check yet."""
_OLD_VERSION = r'no kind "\w+" is registered for version "(?:[a-z0-9.]+/)?(v\d+(?:(?:alpha|beta)\d+)?)"'
_CONFIG = "the --encryption-provider-config"
_OTHER_SOURCE = "use another backup"


def stored_version(message: str, group: str) -> str:
    """Return the version from which a custom object could not be converted; empty if that is not the error."""
    match = re.search(rf"(?:conversion webhook for|invalid group/version:) {re.escape(group)}/([a-z0-9-]+)", message)
    return match[1] if match else ""


def why_unreadable(status: int, message: str, encryption: Encryption, host: str) -> str:
    """Return why a stored value is unreadable, with the remedy, from the error of the API server on `host`."""
    server = f"the API server on {host}"
    key = key_label(encryption)
    damaged = f"its stored value is damaged; {_OTHER_SOURCE}"
    if match := re.search(_OLD_VERSION, message):
        remedy = "use a newer backup, or an earlier release of Kubernetes"
        return f"it is stored in version {match[1]}, which {server} does not know; {remedy}"
    not_opened = (
        f"{key} on {host} does not open it: another key had that name, or the value is damaged; "
        f"add the former key under the same name to {_CONFIG}, after the first key, or {_OTHER_SOURCE}"
    )
    causes = {_NO_KEY: f"it needs {key}, which {server} lacks; add it to {_CONFIG}, after the first key"}
    if encryption.provider == KMS:
        remedy = "check that it runs, reaches its KMS, and has the same socket on the host as in the container"
        causes[_NO_ANSWER] = f"{key} on {host} does not answer, or is not healthy; {remedy}"
        causes["rpc error"] = f"{key} on {host} refuses to decrypt it; see the plugin's log"
        causes[_DECRYPTION_FAILED] = damaged
    elif encryption.provider != IDENTITY:
        causes[_DECRYPTION_FAILED] = not_opened
    causes[_TRUNCATED] = damaged
    # aescbc has no checksum, so about one wrong key in 256 returns random bytes instead of an error.
    causes[_NOT_AN_OBJECT] = not_opened if encryption.provider == "aescbc" else damaged
    unknown = f"{server} cannot read it, for an unknown reason (HTTP {status})"
    return next((cause for pattern, cause in causes.items() if re.search(pattern, message)), unknown)
