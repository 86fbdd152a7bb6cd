"""The files that a user may edit, from a workspace or from the package. Also creates workspaces."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from stat import S_IMODE
from typing import NamedTuple

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import TEMPLATE, UNIT_TEMPLATE
from nornir_etcd.settings.load import WORKSPACE
from nornir_etcd.signers.private_files import GIT_IGNORE, IGNORE_ALL
from nornir_etcd.util import textfile

PARTS = ("config.yaml", "inventory", "notebooks", "runbooks", "schedule", "templates")
"""The parts of a workspace."""

SECRET = ("backups", "certs")
"""Folders in a workspace with private keys and Kubernetes Secrets. Git ignores them."""

_PACKAGE = Path(__file__).resolve().parent
_SHIPPED = _PACKAGE / "_workspace"  # in a wheel; in a source tree, the files are beside the package
_RELEASED = _PACKAGE / "released_files.txt"


class Offer(NamedTuple):
    """What this version has for an existing workspace, by paths in it.

    Attributes:
        new: files that it does not have.
        updates: files that nobody has changed since an earlier release wrote them.
        kept: files that somebody has changed, and that differ from those of this version.
    """

    new: dict[str, bytes]
    updates: dict[str, bytes]
    kept: list[str]


def workspace_folder(defaults: Mapping[str, object]) -> Path:
    """Return the folder of the workspace whose inventory has these default variables."""
    return Path(str(defaults.get(WORKSPACE) or Path.cwd()))


def templates(workspace: Path | None = None) -> dict[str, str]:
    """Return the text of each template by file name: from the workspace, otherwise from the package.

    Args:
        workspace: the workspace; None for the working directory.

    Raises:
        InventoryError: a template in the workspace cannot be read. A broken link does not select that of the package.
    """
    places = ((workspace or Path.cwd()) / "templates", _shipped() / "templates")
    return {
        name: textfile.read(next(path for place in places if os.path.lexists(path := place / name)))
        for name in (TEMPLATE, UNIT_TEMPLATE)
    }


@contextmanager
def working_in(folder: Path) -> Iterator[None]:
    """Change the working directory for a while: paths in a configuration are relative to its folder."""
    before = os.open(".", os.O_PATH)
    try:
        os.chdir(folder)
        yield
    finally:
        with suppress(PermissionError):  # `sudo -u` starts a program even in a folder that its user may not enter
            os.fchdir(before)
        os.close(before)


def lay_out(directory: Path, files: Mapping[str, str] | None = None) -> None:
    """Copy the package's workspace completely or not at all. Never overwrites files.

    Args:
        directory: the workspace; created if it does not exist.
        files: the text of additional or replacement files, by path.

    Raises:
        InventoryError: with every file that already exists, or that cannot be written.
    """
    _create(directory, _shipped_files() | {name: text.encode() for name, text in (files or {}).items()})


def is_workspace(directory: Path) -> bool:
    """Return whether a folder is a workspace. Other projects have a config.yaml, too."""
    return (directory / "config.yaml").is_file() and (directory / "inventory").is_dir()


def offer(directory: Path) -> Offer:
    """Compare an existing workspace with the files of this version. What somebody removed is not offered again."""
    files = _shipped_files()
    present = {name: _saved(directory / name) for name in files if (directory / name).is_file()}
    released = [line.split() for line in _RELEASED.read_text(encoding="utf-8").splitlines() if line[0] != "#"]
    digests = {name: sha256(content).hexdigest() for name, content in present.items()}
    # Several releases may have the same file. It only proves that the workspace has seen the first of them.
    unchanged = {name: release for release, digest, name in reversed(released) if digests.get(name) == digest}
    newest = next((release for release, _, _ in reversed(released) if release in unchanged.values()), None)
    removed = {name for release, _, name in released if release == newest} - present.keys()
    return Offer(
        new={
            name: content
            for name, content in files.items()
            if name not in removed and not os.path.lexists(directory / name)
        },
        updates={name: files[name] for name in present if name in unchanged and present[name] != files[name]},
        kept=[name for name in present if name not in unchanged and present[name] != files[name]],
    )


def _saved(path: Path) -> bytes:
    """Return a file as a release has it: Git and editors on Windows change the ends of its lines."""
    try:
        return textfile.read(path).encode()
    except InventoryError:  # somebody has changed it
        return b"\0"  # no release has such a file


def accept(directory: Path, offered: Offer) -> None:
    """Add the new files of an offer, and replace those that nobody has changed.

    Raises:
        InventoryError: with every path that is not free, or that cannot be written.
    """
    _create(directory, offered.new)
    try:
        for name, content in offered.updates.items():
            state = (directory / name).stat()  # a script may be executable, and root may do this for another user
            textfile.write(directory / name, content, S_IMODE(state.st_mode), (state.st_uid, state.st_gid))
    except OSError as error:
        raise InventoryError(f"{directory / name}: it cannot be written: {error.strerror}") from error


def _create(directory: Path, contents: Mapping[str, bytes]) -> None:
    """Create files, all of them or none."""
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
            with target.open("xb") as stream:
                created.append(target)
                stream.write(content)
    except OSError as error:
        for target in created:
            target.unlink(missing_ok=True)
        raise InventoryError(f"{error.filename or directory}: it cannot be written: {error.strerror}") from error


def _shipped() -> Path:
    return _SHIPPED if _SHIPPED.is_dir() else _PACKAGE.parent


def _shipped_files() -> dict[str, bytes]:
    """Return the files of a new workspace, by path."""
    root = _shipped()
    paths = (
        path for part in PARTS for path in ((root / part,) if (root / part).is_file() else (root / part).rglob("*"))
    )
    files_in_root = sorted(path for path in paths if path.is_file() and path.suffix != ".pyc")
    files = {str(path.relative_to(root)): path.read_bytes() for path in files_in_root}
    return files | {f"{name}/{GIT_IGNORE}": IGNORE_ALL for name in SECRET}
