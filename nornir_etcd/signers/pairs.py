"""Reads and writes the files of a certificate and its key in the controller's folder."""

import re
from collections.abc import Collection
from pathlib import Path

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import keys, pem
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.signers import private_files

# A name must not end in `-key`, or its certificate would have the path of another member's key. In adopted clusters,
# the name also includes the name of the file on the host, as in apiserver-etcd-client-HOST.
MEMBER_NAME = r"(?!.*-key\Z)[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}"

REPLACES_SUFFIX = ".replaces"
"""The suffix of the file with `Pair.replaces`, which has one fingerprint on each line."""


def pair_paths(folder: Path, name: str) -> tuple[Path, Path]:
    """Return the paths of a certificate and of its key."""
    return folder / f"{name}.pem", folder / f"{name}-key.pem"


def write_pair(folder: Path, name: str, certificate: bytes, key: bytes, replaces: Collection[str] = ()) -> None:
    """Replace a certificate and its key.

    The key is replaced first. If the run is interrupted in between, the key does not match its certificate. The next
    run detects and repairs this. A certificate in use never loses its key.
    """
    certificate_path, key_path = pair_paths(folder, name)
    note = [(folder / f"{name}{REPLACES_SUFFIX}", "\n".join(sorted(replaces)).encode())] if replaces else []
    private_files.write_private_files((key_path, key), *note, (certificate_path, certificate))


def read_certificates(path: Path) -> bytes | None:
    """Return a file's certificates as PEM: None if the file is missing, empty if a certificate is unreadable.

    Other content is omitted: `openssl pkcs12 -nodes` also writes the CA's key into the file.
    """
    if (content := private_files.read_private_file(path)) is None:
        return None
    text = pem.to_pem(content, path)
    try:
        return certificates.only_certificates(text)
    except PkiError:
        return b""


def read_key(path: Path) -> bytes | None:
    """Return only the private key in a file, or None if there is no file."""
    content = private_files.read_private_file(path, secret=True)
    return None if content is None else keys.first_key(pem.to_pem(content, path))


def read_pair(folder: Path, name: str) -> Pair:
    """Read a certificate and its key."""
    certificate, key = pair_paths(folder, name)
    replaces = private_files.read_private_file(folder / f"{name}{REPLACES_SUFFIX}") or b""
    return Pair(read_certificates(certificate), read_key(key), frozenset(replaces.decode(errors="replace").split()))


def read_pairs(folder: Path) -> dict[str, Pair]:
    """Read every certificate and its key in a folder, by name."""
    stems = {path.stem.removesuffix("-key") for path in folder.glob("*.pem")}
    return {stem: read_pair(folder, stem) for stem in sorted(stems) if re.fullmatch(MEMBER_NAME, stem)}
