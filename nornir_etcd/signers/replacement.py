"""Gives the controller's folder other CAs. Nothing is deleted: the former CAs and their certificates are kept."""

from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.store_content import CA_CERTIFICATES, CA_KEYS, TRUST
from nornir_etcd.signers import private_files
from nornir_etcd.signers.store import BUNDLE

CLIENT_FILES = ("client.pem", "client-key.pem")
_FORMER = (TRUST, BUNDLE, "authorities", "members", "apiservers", *CLIENT_FILES, *CA_KEYS, *CA_CERTIFICATES)
"""The entries that belong to a CA, in an order in which the folder stays readable while they are moved."""


def replace_cas(directory: Path, files: Mapping[str, bytes]) -> str:
    """Write files into the folder, and keep all that belongs to the former CAs in its subfolder former-TIME.

    Args:
        directory: the controller's folder.
        files: the new content by relative path. The file that names the CA must be the last, so that the next run
            repeats an interrupted replacement.

    Returns:
        A note on where the former files are; empty if there were none.

    Raises:
        PkiError: the folder cannot be written.
    """
    # With fractions of a second, a quick second attempt cannot overwrite what the first has kept.
    former = directory / f"former-{datetime.now(tz=UTC):%Y%m%dT%H%M%S.%fZ}"
    with private_files.lock_for_writing(directory):
        present = [name for name in _FORMER if (directory / name).exists()]
        try:
            for name in present:
                private_files.make_private_folder(former)
                if name in files and name != TRUST:  # A trust file must not outlast the CAs that it names.
                    private_files.write_private_file(former / name, (directory / name).read_bytes())
                else:
                    (directory / name).rename(former / name)
            for name in files:
                private_files.make_private_folder((directory / name).parent)
        except OSError as error:
            raise PkiError(f"{directory} cannot be written", found=error.strerror or str(error)) from error
        private_files.write_private_files(*((directory / name, content) for name, content in files.items()))
    return f"the former CA and its certificates are kept in {former}" if present else ""
