"""Copies files to a host in one round trip. First stages and checks all of them, then renames them into place."""

import hashlib
import posixpath
import re
import secrets
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from shlex import quote
from typing import NamedTuple

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import CommandFailed
from nornir_etcd.ssh.obstacles import remedy_for
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

PREFIX = ".nornir-etcd-"
"""Names of staged files and links start with this. The next push removes what an interrupted one has left."""


@dataclass
class _Script:
    """The script that is being built: the lines of each phase, and the data that phase 1 reads."""

    token: str
    folders: list[str] = field(default_factory=list)  # folders with staged files
    stage: list[str] = field(default_factory=list)
    commit: list[str] = field(default_factory=list)
    undo: list[str] = field(default_factory=list)  # always runs, except for what is already in place
    undo_uncommitted: list[str] = field(default_factory=list)
    payload: list[bytes] = field(default_factory=list)
    count: int = 0

    def staged(self, folder: str) -> str:
        self.count += 1
        path = f"{folder}/{PREFIX}{self.token}-{self.count}"
        self.folders.append(folder)
        self.undo.append(shell_call("rm -f", path))
        return path

    def write(self, path: str, staged: str, content: bytes, mode: int, owner: str = "") -> None:
        check_path(path, mode)
        self.payload.append(content)
        digest = hashlib.sha256(content).hexdigest()
        self.stage.append(shell_call("stage_file", path, staged, str(len(content)), digest, f"{mode:04o}"))
        if owner:
            check_owner(path, owner)
            self.stage.append(shell_call("own", path, staged, owner))

    def link(self, path: str, target: str) -> None:
        check_path(path)
        if not target or target.startswith("-") or not target.isprintable():
            raise ValueError(f"{path}: {target!r} cannot be the target of a link")
        staged = self.staged(posixpath.dirname(path))
        self.stage.append(f"{shell_call('links_to', path, target)} || {shell_call('stage_link', path, staged, target)}")
        self.commit.append(shell_call("put_link", staged, path))


@dataclass(frozen=True)
class WriteFile:
    """A regular file, put in place by one rename.

    Args:
        path: absolute path; an existing link is replaced, not followed.
        content: may be secret, so it is not in the repr.
        mode: permission bits.
        staging: folder on the same file system for the staged file. By default, this is the target's folder, with a
            name that starts with a dot.
        owner: user, or user and group as `etcd:etcd` or `998:997`; by default, root.
        keeps_access: whether a file that is replaced keeps its mode and owner.
        is_mounted: whether a container mounts this very file. It would not see a new one, so the content is replaced.
    """

    path: str
    content: bytes = field(repr=False)
    mode: int
    staging: str | None = None
    owner: str = ""
    keeps_access: bool = False
    is_mounted: bool = False

    def add_to(self, script: _Script) -> None:
        """Add this item's lines to the script."""
        folder = posixpath.dirname(self.path)
        staging = self.staging or folder
        staged = script.staged(staging)
        script.stage.append(shell_call("file_can_stand", self.path, folder, staging))
        script.write(self.path, staged, self.content, self.mode, self.owner)
        if self.keeps_access:
            script.stage.append(shell_call("give_access", self.path, staged))
        script.commit.append(shell_call("put_content" if self.is_mounted else "put", staged, self.path))


@dataclass(frozen=True)
class RewriteFile:
    """A file that starts or configures etcd, wherever it is. It is staged on its own file system, and renamed.

    A link stays, and the file that it leads to is replaced. Missing folders are created.

    Args:
        path: absolute path.
        content: may be secret, so it is not in the repr.
        mode: permission bits.
        keeps_access: whether a file that is replaced keeps its mode and owner.
        renews: whether it is also replaced if it has this content, so that its time changes.
        watched: a folder in which nothing is staged, because a kubelet reads it.
        staging: the folder that is used instead.
        kept: a copy of what was at the path before it was removed. Its link, mode and owner come back.
    """

    path: str
    content: bytes = field(repr=False)
    mode: int
    keeps_access: bool = True
    renews: bool = False
    watched: str = ""
    staging: str = ""
    kept: str = ""

    @property
    def _arguments(self) -> tuple[str, ...]:
        unchanged = "" if self.renews else hashlib.sha256(self.content).hexdigest()
        return self.path, str(len(self.content)), unchanged, self.watched, self.staging, self.kept

    @property
    def question(self) -> str:
        """The call of obstacles.sh that prints why it could not be written."""
        return shell_call("can_write", *self._arguments)

    def add_to(self, script: _Script) -> None:
        """Add this item's lines to the script. Only the host knows where the file really is."""
        check_path(self.path, self.mode)
        script.count += 1
        script.payload.append(self.content)
        number = script.count
        name = f"{PREFIX}{script.token}-{number}"
        digest = hashlib.sha256(self.content).hexdigest()
        script.stage.append(shell_call("stage_rewrite", *self._arguments, name, digest, f"{self.mode:04o}"))
        if self.keeps_access:
            script.stage.append(shell_call("keep_access", self.path, self.kept))
        script.stage.append(f"staged_{number}=$staged real_{number}=$real link_{number}=$link")
        script.undo.append(f'rm -f "${{staged-}}" "${{staged_{number}-}}"')
        script.commit.append(f'put_rewritten {quote(self.path)} "$staged_{number}" "$real_{number}" "$link_{number}"')


class MakeDirectory(NamedTuple):
    """A directory. Missing parents are created with mode 0755. Its content is not changed.

    Args:
        path: absolute path.
        mode: permission bits, also set on an existing directory.
        owner: see `WriteFile`; also set on an existing directory. By default, it stays, and a new one is root's.
    """

    path: str
    mode: int
    owner: str = ""

    def add_to(self, script: _Script) -> None:
        """Add this item's lines to the script."""
        check_path(self.path, self.mode)
        for path in [*map(str, reversed(PurePosixPath(self.path).parents)), self.path][1:]:
            mode = self.mode if path == self.path else 0o755
            script.count += 1
            variable = f"made_{script.count}"
            make = shell_call("make_directory", path, f"{mode:o}")
            script.stage.append(f"[ -d {quote(path)} ] || {{ {variable}=yes; {make}; }}")
            script.undo_uncommitted.append(f'[ -z "${{{variable}-}}" ] || {shell_call("rmdir", path)}')
        if self.owner:
            check_owner(self.path, self.owner)
            script.commit.append(shell_call("own", self.path, self.path, self.owner))
        script.commit.append(shell_call("set_mode", self.path, f"{self.mode:o}"))


class MakeUser(NamedTuple):
    """A system user without a shell or a home directory. An existing user is not changed, and none is removed.

    Args:
        path: name of the user.
    """

    path: str

    def add_to(self, script: _Script) -> None:
        """Add this item's lines to the script."""
        check_owner("user", self.path)
        script.stage.append(shell_call("make_user", self.path))


@dataclass(frozen=True)
class SwitchDirectory:
    """Files that change together, as with the kubelet's AtomicWriter.

    `..data` is a link to a folder with the files, and is switched by one rename. `NAME` is a link to `..data/NAME`.
    Unused folders are removed.

    Args:
        path: absolute path of a directory that exists, or that the same push has created before.
        files: name, content and mode of every file.
        owner: of the files, see `WriteFile`.
    """

    path: str
    files: tuple[tuple[str, bytes, int], ...] = field(repr=False)
    owner: str = ""

    def add_to(self, script: _Script) -> None:
        """Add this item's lines to the script."""
        check_path(self.path)
        name = f"..{script.token}"
        data = f"{self.path}/..data"
        folder = f"{self.path}/{name}"
        script.stage.append(shell_call("link_can_stand", data))
        # 0755 as in the kubelet: the parent directory and each file's mode decide who can read them.
        script.stage.append(shell_call("make_directory", folder, "755"))
        script.undo.append(f"{shell_call('links_to', data, name)} || {shell_call('rm -rf', folder)}")
        for file, content, mode in self.files:
            if "/" in file or file.startswith("."):
                raise ValueError(f"{self.path}: {file!r} is not a plain file name")
            script.stage.append(shell_call("link_can_stand", f"{self.path}/{file}"))
            script.write(f"{self.path}/{file}", f"{folder}/{file}", content, mode, self.owner)
        script.link(data, name)
        for file, _, _ in self.files:
            script.link(f"{self.path}/{file}", f"..data/{file}")
        script.commit.append(shell_call("remove_others", self.path, name))


class MakeLink(NamedTuple):
    """A symbolic link, put in place by one rename.

    Args:
        path: absolute path, which may be missing, a link, or a regular file. A file is copied to
            `path.nornir-etcd-TIMESTAMP`, which only root can read.
        target: the link's target.
    """

    path: str
    target: str

    def add_to(self, script: _Script) -> None:
        """Add this item's lines to the script."""
        # Copy it instead of renaming it: a container may be using the file.
        aside = f"{self.path}{PREFIX}{script.token}"
        is_none = f"[ ! -f {quote(self.path)} ] || [ -L {quote(self.path)} ]"
        script.stage.append(f"{is_none} || {shell_call('keep_copy', self.path, aside)}")
        script.stage.append(f"{is_none} && {shell_call('link_can_stand', self.path)}")
        script.undo_uncommitted.append(shell_call("rm -f", aside))
        script.link(self.path, self.target)


class RunScript(NamedTuple):
    """A script that runs between the renames, in a shell of its own. If it fails, nothing after it is put in place.

    Args:
        script: POSIX sh; it cannot read stdin.
    """

    script: str

    def add_to(self, script: _Script) -> None:
        """Add this item's lines to the script."""
        script.commit.append(f"(\n:\n{self.script}\n) </dev/null || exit 1")


Item = WriteFile | RewriteFile | MakeDirectory | MakeUser | SwitchDirectory | MakeLink | RunScript


def check_path(path: str, mode: int = 0) -> None:
    """Reject a path or mode that is ambiguous on a host.

    Args:
        path: absolute, normalized path without control characters.
        mode: permission bits.

    Raises:
        ValueError: the path or mode is invalid; the message names it.
    """
    if not path.startswith("/") or path.startswith("//") or posixpath.normpath(path) != path or path == "/":
        raise ValueError(f"{path!r} is not an absolute path in normal form")
    if not path.isprintable():
        raise ValueError(f"{path!r} contains control characters")
    if not 0 <= mode <= 0o7777:  # noqa: PLR2004 - all bits that chmod knows
        raise ValueError(f"mode {mode!r} is not within 0 to 0o7777")


def check_owner(path: str, owner: str) -> None:
    """Reject an owner that chown could take for something else.

    Raises:
        ValueError: it is neither a user nor a user and a group.
    """
    if not re.fullmatch(r"[A-Za-z0-9_][\w.-]*(:[A-Za-z0-9_][\w.-]*)?", owner, re.ASCII):
        raise ValueError(f"{path}: {owner!r} is not the name or ID of a user, or USER:GROUP")


def push_items(host: Host, config: Config, items: Sequence[Item], *, deadline: float) -> None:
    """Copy files, directories and links to a host.

    All steps that can fail come first: everything is written to temporary names, flushed to disk and checked (by
    SHA-256 if the host has sha256sum, otherwise by size). If this fails or the connection breaks, the host is
    unchanged. Then each item is renamed into place in the given order. So a single file is never incomplete. But if the
    host crashes between two renames, only the first one is done.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        items: the items to copy, directories before their content. Files may have a few MB at most.
        deadline: time limit in seconds for the whole operation.

    Raises:
        ValueError: two items have the same path, or a path, mode, file name or link target is ambiguous.
        CommandFailed: an item cannot be put in place; the error names it and the reason.
        RemoteError: see `run_script`.
    """
    if not items:
        return
    token = f"{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}-{secrets.token_hex(4)}"
    script, payload = build_script(items, token)
    try:
        run_script(host, config, script, payload=payload, deadline=deadline, purpose="write files")
    except CommandFailed as error:
        error.remedy = remedy_for(error.found) or error.remedy
        raise


def build_script(items: Sequence[Item], token: str) -> tuple[str, bytes]:
    """Return the script that puts the items in place, and its input.

    Args:
        items: the items to copy to a host.
        token: a time and a random part (`20260102T030405Z-89abcdef`) for the names of all staged items.

    Returns:
        A POSIX sh script for `run_script`, and its payload.

    Raises:
        ValueError: two items have the same path, or a path, mode, file name or link target is ambiguous.
    """
    paths = [item.path for item in items if not isinstance(item, (MakeDirectory, MakeUser, RunScript))]
    if twice := sorted({path for path in paths if paths.count(path) > 1}):
        raise ValueError(f"pushed twice: {', '.join(twice)}")
    script = _Script(token)
    for item in items:
        item.add_to(script)
    stale = [f"{quote(folder)}/{PREFIX}*" for folder in dict.fromkeys(script.folders)]
    undo = (*script.undo, '[ -n "$committing" ] || { :', *script.undo_uncommitted[::-1], "}")
    functions = load_scripts("ssh/failing.sh", "ssh/obstacles.sh", "ssh/push.sh", work="push")
    lines = [functions, "clean() {", *undo, "} 2>/dev/null"]
    lines += [f"rm -f {' '.join(stale)}"] if stale else []
    lines += [*script.stage, "committing=yes", *script.commit]
    return "\n".join(lines), b"".join(script.payload)
