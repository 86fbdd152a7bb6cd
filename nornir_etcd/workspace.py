"""Creates and updates workspaces: the folders with a user's inventory, templates and runbooks."""

import os
import re
from codecs import BOM_UTF8
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from hashlib import sha256
from pathlib import Path
from stat import S_IMODE
from typing import BinaryIO, NamedTuple

from nornir_etcd.backups.workspace_key import PRIVATE_KEY, missing_key_files
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import TEMPLATE, UNIT_TEMPLATE
from nornir_etcd.settings.load import WORKSPACE
from nornir_etcd.signers.private_files import GIT_IGNORE, IGNORE_ALL
from nornir_etcd.util import textfile
from nornir_etcd.util.shipped import read_normalized, released_files, shipped_folder

PARTS = ("config.yaml", "inventory", "notebooks", "runbooks", "schedule", "templates")
"""The files and folders that are copied into a new workspace."""

SECRET_FOLDERS = ("backups", "certs")
"""Folders in a workspace with private keys and Kubernetes Secrets. Git ignores them."""

IGNORED = (
    "*.key",
    "*-key.pem",
    "id_ecdsa",
    "id_ed25519",
    "id_rsa",
    "/backups/",
    "/certs/",
    "nornir.log*",
    "/last-*.json",
    "/nightly.lock",
    "/verify.lock",
    "__pycache__/",
    ".ipynb_checkpoints/",
)
"""The patterns in a workspace's .gitignore."""
IGNORED_COMMENT = "# nornir-etcd: private keys, backups and logs do not belong in Git."


class WorkspaceUpdate(NamedTuple):
    """The changes that would bring an existing workspace up to this release, by path in the workspace.

    Attributes:
        new: the files that the workspace lacks.
        updates: the new content of files that the user has not edited since an earlier release wrote them.
        kept: the files that the user has edited, and that differ from this release's files.
    """

    new: dict[str, bytes]
    updates: dict[str, bytes]
    kept: list[str]


def workspace_folder(defaults: Mapping[str, object]) -> Path:
    """Return the workspace's folder as recorded in an inventory's defaults, or else the working directory."""
    return Path(str(defaults.get(WORKSPACE) or Path.cwd()))


def templates(workspace: Path | None = None) -> dict[str, str]:
    """Return the text of each template by file name: from the workspace, otherwise from the package.

    Args:
        workspace: the workspace; None for the working directory.

    Raises:
        InventoryError: a template in the workspace cannot be read. This includes a broken link.
    """
    folders = ((workspace or Path.cwd()) / "templates", shipped_folder() / "templates")
    return {
        name: textfile.read(next(path for folder in folders if os.path.lexists(path := folder / name)))
        for name in (TEMPLATE, UNIT_TEMPLATE)
    }


@contextmanager
def change_directory(folder: Path) -> Iterator[None]:
    """Change the working directory for a `with` block, since paths in a configuration are relative to its folder."""
    previous_folder = os.open(".", os.O_PATH)
    try:
        os.chdir(folder)
        yield
    finally:
        with suppress(PermissionError):  # `sudo -u` starts a program even in a folder that its user may not enter
            os.fchdir(previous_folder)
        os.close(previous_folder)


def create_workspace(directory: Path, files: Mapping[str, str] | None = None) -> None:
    """Create a workspace from the package's files, completely or not at all. No file is ever overwritten.

    It gets a new key for backups. A .gitignore that exists gets the patterns that it lacks.

    Args:
        directory: the workspace's folder, which is created if it does not exist.
        files: the text of additional or replacement files, by path.

    Raises:
        InventoryError: files already exist, or cannot be written. The error names them.
    """
    contents = _shipped_files() | {name: text.encode() for name, text in (files or {}).items()}
    own = _own_files(directory)
    apply_update(directory, own._replace(new=contents | own.new))


def is_workspace(directory: Path) -> bool:
    """Return whether a folder has a config.yaml and an inventory. Other projects have a config.yaml too."""
    config = directory / "config.yaml"
    if not config.is_file():
        return False
    return (directory / "inventory").is_dir() or re.search(rb"(?m)^inventory:", read_normalized(config)) is not None


def plan_update(directory: Path) -> WorkspaceUpdate:
    """Return the changes that would update a workspace to this release. Files that the user deleted stay deleted."""
    own = _own_files(directory)
    if not (directory / "inventory").is_dir():  # The user has laid it out, so the shipped files would not fit.
        return own
    files = _shipped_files()
    present = {name: read_normalized(directory / name) for name in files if (directory / name).is_file()}
    released = released_files()
    digests = {name: sha256(content).hexdigest() for name, content in present.items()}
    # Several releases may ship the same file, so a match only shows that the workspace had the earliest such release.
    unchanged = {name: release for release, digest, name in reversed(released) if digests.get(name) == digest}
    newest = next((release for release, _, _ in reversed(released) if release in unchanged.values()), None)
    removed = {name for release, _, name in released if release == newest} - present.keys()
    absent = [name for name in files if name not in removed and not os.path.lexists(directory / name)]
    outdated = [name for name in present if present[name] != files[name]]
    return WorkspaceUpdate(
        new={name: files[name] for name in absent} | own.new,
        updates={name: files[name] for name in outdated if name in unchanged} | own.updates,
        kept=[name for name in outdated if name not in unchanged],
    )


def _own_files(directory: Path) -> WorkspaceUpdate:
    """Return the changes to the files that differ in each workspace: the key for backups, and .gitignore."""
    new = missing_key_files(directory)
    path = directory / GIT_IGNORE
    if not os.path.lexists(path):
        return WorkspaceUpdate(new | {GIT_IGNORE: _ignore_lines(IGNORED)}, {}, [])
    with textfile.convert_read_errors(path):
        content = textfile.read_bytes(path).removeprefix(BOM_UTF8)
    lines = content.splitlines()
    missing = [pattern for pattern in IGNORED if pattern.encode() not in lines]
    # A later line overrules an earlier one, so the user's exceptions, such as `!public.key`, stay last.
    updates = {GIT_IGNORE: _ignore_lines(missing) + b"\n" + content} if missing else {}
    return WorkspaceUpdate(new, updates, [])


def _ignore_lines(patterns: Sequence[str]) -> bytes:
    return "".join(f"{line}\n" for line in (IGNORED_COMMENT, *patterns)).encode()


def apply_update(directory: Path, update: WorkspaceUpdate) -> None:
    """Update a workspace: add the new files, and replace the files that the user has not edited.

    Raises:
        InventoryError: the paths of new files are taken, or a file cannot be written. The error names them.
    """
    _create(directory, update.new)
    try:
        for name, content in update.updates.items():
            # Keep the mode and the owner: a script may be executable, and root may update another user's workspace.
            state = (directory / name).stat()
            textfile.write(directory / name, content, S_IMODE(state.st_mode), (state.st_uid, state.st_gid))
    except OSError as error:
        raise InventoryError(f"{directory / name}: it cannot be written: {error.strerror}") from error


def _create(directory: Path, contents: Mapping[str, bytes]) -> None:
    """Create all of the files or none of them. An existing path raises InventoryError."""
    files = {directory / name: content for name, content in contents.items()}
    folders = sorted({folder for target in files for folder in target.parents})
    conflicts = [target for target in files if os.path.lexists(target)]
    conflicts += [folder for folder in folders if os.path.lexists(folder) and not folder.is_dir()]
    if conflicts:
        raise InventoryError(*(f"{path}: it already exists, and was not changed" for path in conflicts))
    created: list[Path] = []
    try:
        for target, content in files.items():
            target.parent.mkdir(parents=True, exist_ok=True)
            is_secret = target == directory / PRIVATE_KEY
            with open(target, "xb", opener=partial(os.open, mode=0o600 if is_secret else 0o666)) as stream:
                created.append(target)
                stream.write(content)
                if is_secret:
                    _secure(stream, directory)
    except OSError as error:
        for target in created:
            target.unlink(missing_ok=True)
        raise InventoryError(f"{error.filename or directory}: it cannot be written: {error.strerror}") from error


def _secure(key: BinaryIO, directory: Path) -> None:
    """Write a new key to the disk before its public half exists. If root creates it, the workspace's owner gets it."""
    key.flush()
    os.fsync(key.fileno())
    config = directory / "config.yaml"
    if os.geteuid() == 0 and config.exists():
        os.fchown(key.fileno(), config.stat().st_uid, config.stat().st_gid)


def _shipped_files() -> dict[str, bytes]:
    """Return the files of a new workspace, by path."""
    root = shipped_folder()
    paths = (
        path for part in PARTS for path in ((root / part,) if (root / part).is_file() else (root / part).rglob("*"))
    )
    files_in_root = sorted(path for path in paths if path.is_file() and path.suffix != ".pyc")
    files = {str(path.relative_to(root)): path.read_bytes() for path in files_in_root}
    return files | {f"{name}/{GIT_IGNORE}": IGNORE_ALL for name in SECRET_FOLDERS}
