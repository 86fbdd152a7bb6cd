"""The workspace's age key, for which the CAs and the hosts' keys in a backup are encrypted.

One key serves all clusters of a workspace, because `init` runs before a cluster has its name.
"""

import os
from contextlib import suppress
from pathlib import Path

from nornir_etcd.exceptions import NornirEtcdError

PRIVATE_KEY = "certs/backup.key"
"""The key's path in the workspace, beside the CAs. Git ignores that folder."""
PUBLIC_KEYS = "backup.pub"
"""The path of the public half, which goes into Git. It is a recipients file of age, with one key on each line."""


def missing_key_files(workspace: Path) -> dict[str, bytes]:
    """Return the content of the key's files that a workspace lacks, by path.

    A clone has only the public half. It gets no key of its own, so that all copies encrypt for the same one.
    """
    import pyrage  # noqa: PLC0415 - every run loads this module, and few of them encrypt

    from nornir_etcd.backups.encryption import public_keys_in  # noqa: PLC0415 - see above

    if os.path.lexists(workspace / PUBLIC_KEYS):
        return {}
    if not os.path.lexists(workspace / PRIVATE_KEY):
        key = pyrage.x25519.Identity.generate()
        private = f"# public key: {key.to_public()}\n{key}\n"  # the format of age-keygen
        return {PRIVATE_KEY: private.encode(), PUBLIC_KEYS: _recipients_file(str(key.to_public()))}
    with suppress(NornirEtcdError):  # The next backup names a key that cannot be read.
        return {PUBLIC_KEYS: _recipients_file(*public_keys_in(workspace / PRIVATE_KEY))}
    return {}


def _recipients_file(*keys: str) -> bytes:
    comment = f"# The CAs and keys in backups are encrypted for each of these public keys. The first is {PRIVATE_KEY}."
    return "".join(f"{line}\n" for line in (comment, *keys)).encode()
