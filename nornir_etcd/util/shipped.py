"""The files that `init` writes into a workspace, in this release and in earlier ones."""

from hashlib import sha256
from pathlib import Path

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util import textfile

_PACKAGE = Path(__file__).resolve().parents[1]
_SHIPPED = _PACKAGE / "_workspace"  # Only a wheel has this folder. In a source tree, the files are beside the package.


def shipped_folder() -> Path:
    """Return the folder with the files of this release."""
    return _SHIPPED if _SHIPPED.is_dir() else _PACKAGE.parent


def released_files() -> list[list[str]]:
    """Return the release, the SHA-256 and the path of each file that an earlier `init` wrote, the oldest first."""
    lines = (_PACKAGE / "released_files.txt").read_text(encoding="utf-8").splitlines()
    return [line.split() for line in lines if line[0] != "#"]


def read_normalized(path: Path) -> bytes:
    """Read a file for comparison with released files, undoing line endings from Git or an editor on Windows."""
    try:
        return textfile.read(path).encode()
    except InventoryError:  # An unreadable file counts as edited.
        return b"\0"  # This content matches no released file.


def is_unedited(workspace: Path, name: str) -> bool:
    """Return whether a workspace's file is still as this release, or an earlier one, has written it."""
    content = read_normalized(workspace / name)
    original = shipped_folder() / name
    # If a source tree is its own workspace, an edit changes the original too.
    if original.is_file() and original.resolve() != (workspace / name).resolve() and content == original.read_bytes():
        return True
    return [sha256(content).hexdigest(), name] in [row[1:] for row in released_files()]
