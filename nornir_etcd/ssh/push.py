"""Writes files, directories and symlinks to a host with one script, in one round trip.

etcd or a kubelet may read a file at any moment, and the connection may break or the disk may fill up during a write.
Half a manifest, or a new certificate with the old key, would take a member down.

The invariant: no file is replaced until all files have arrived and have been checked. The script has two phases. The
stage phase writes each file under a temporary name on its target's file system. The commit phase renames the files into
place, in order. An exit trap removes whatever is still staged. Each rename is atomic, but the sequence is not, so files
that must change together use `SwitchDirectory`. Only a file that a container mounts directly is overwritten in place.

Each item adds its calls of push.sh to both phases. The contents travel separately, as the script's input:

>>> from nornir_etcd.ssh.push import WriteFile, build_script
>>> files = [WriteFile("/etc/a", b"one", 0o600), WriteFile("/etc/b", b"two", 0o600)]
>>> script, payload = build_script(files, "TOKEN")
>>> print(script[script.index("committing=yes") :])
committing=yes
put /etc/.nornir-etcd-TOKEN-1 /etc/a
put /etc/.nornir-etcd-TOKEN-2 /etc/b
>>> payload
b'onetwo'
"""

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
from nornir_etcd.ssh.obstacles import write_failure_remedy
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call

STAGED_PREFIX = ".nornir-etcd-"
"""The name prefix of staged files and symlinks. A push removes such files if an interrupted push has left them."""


@dataclass
class _PushScript:
    """A push script under construction: the lines of each phase, and the file contents that the stage phase reads."""

    token: str
    folders: list[str] = field(default_factory=list)  # These folders contain staged files.
    stage: list[str] = field(default_factory=list)
    commit: list[str] = field(default_factory=list)
    # These lines run at every exit, and remove only what has not been put in place.
    undo: list[str] = field(default_factory=list)
    undo_uncommitted: list[str] = field(default_factory=list)
    payload: list[bytes] = field(default_factory=list)
    count: int = 0

    def new_staged_path(self, folder: str) -> str:
        self.count += 1
        path = f"{folder}/{STAGED_PREFIX}{self.token}-{self.count}"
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
        staged = self.new_staged_path(posixpath.dirname(path))
        self.stage.append(f"{shell_call('links_to', path, target)} || {shell_call('stage_link', path, staged, target)}")
        self.commit.append(shell_call("put_link", staged, path, target))


@dataclass(frozen=True)
class WriteFile:
    """A push item that writes a regular file, and puts it in place with one rename.

    Args:
        path: the absolute path. An existing symlink is replaced, not followed.
        content: the file's content. It may be secret, so it is not in the repr.
        mode: the permission bits.
        staging: a folder on the same file system for the staged file. By default, the file is staged in the target's
            folder, under a name that starts with a dot.
        owner: a user, or a user and a group, such as `etcd:etcd` or `998:997`; by default, root.
        keeps_access: whether a file that is replaced keeps its mode and owner.
        is_mounted: whether a container bind-mounts this file itself. The container would not see a renamed file, so the
            content is overwritten in place.
    """

    path: str
    content: bytes = field(repr=False)
    mode: int
    staging: str | None = None
    owner: str = ""
    keeps_access: bool = False
    is_mounted: bool = False

    def add_to(self, script: _PushScript) -> None:
        """Add this item's lines to the script."""
        folder = posixpath.dirname(self.path)
        staging = self.staging or folder
        staged = script.new_staged_path(staging)
        script.stage.append(shell_call("file_can_stand", self.path, folder, staging))
        script.write(self.path, staged, self.content, self.mode, self.owner)
        if self.keeps_access:
            script.stage.append(shell_call("give_access", self.path, staged))
        script.commit.append(shell_call("put_content" if self.is_mounted else "put", staged, self.path))


@dataclass(frozen=True)
class RewriteFile:
    """A push item that replaces a file that starts or configures etcd. Unlike `WriteFile`, it follows symlinks.

    A symlink stays, and its target is replaced by a rename on the target's file system. Missing folders are created.

    Args:
        path: the absolute path.
        content: the file's content. It may be secret, so it is not in the repr.
        mode: the permission bits.
        keeps_access: whether a file that is replaced keeps its mode and owner.
        renews: whether to replace the file even if its content is unchanged, so that its modification time changes.
        watched: a folder in which nothing is staged, because a kubelet reads it.
        staging: the folder in which to stage a file that belongs in `watched`.
        kept: the path of a copy that was saved before the file was removed. The symlink, or the mode and owner, are
            restored from that copy.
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
    def check_command(self) -> str:
        """The shell command that prints why this file could not be written, if at all. It needs obstacles.sh."""
        return shell_call("can_write", *self._arguments)

    def add_to(self, script: _PushScript) -> None:
        """Add this item's lines to the script. They use shell variables, because only the host can resolve symlinks."""
        check_path(self.path, self.mode)
        script.count += 1
        script.payload.append(self.content)
        number = script.count
        name = f"{STAGED_PREFIX}{script.token}-{number}"
        digest = hashlib.sha256(self.content).hexdigest()
        script.stage.append(shell_call("stage_rewrite", *self._arguments, name, digest, f"{self.mode:04o}"))
        if self.keeps_access:
            script.stage.append(shell_call("keep_access", self.path, self.kept))
        script.stage.append(f"staged_{number}=$staged real_{number}=$real link_{number}=$link")
        script.undo.append(f'rm -f "${{staged-}}" "${{staged_{number}-}}"')
        script.commit.append(f'put_rewritten {quote(self.path)} "$staged_{number}" "$real_{number}" "$link_{number}"')


class MakeDirectory(NamedTuple):
    """A push item that creates a directory, and missing parents with mode 0755. Existing content is kept.

    Args:
        path: the absolute path.
        mode: the permission bits, which are also set on an existing directory.
        owner: the owner, as for `WriteFile`, which is also set on an existing directory. By default, an existing
            directory keeps its owner, and a new directory belongs to root.
    """

    path: str
    mode: int
    owner: str = ""

    def add_to(self, script: _PushScript) -> None:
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
        script.commit.append(shell_call("persist", self.path, posixpath.dirname(self.path)))


class MakeUser(NamedTuple):
    """A push item that creates a system user without a shell or a home directory.

    An existing user is not changed, and a new user stays even if the push fails.

    Args:
        path: the name of the user.
    """

    path: str

    def add_to(self, script: _PushScript) -> None:
        """Add this item's lines to the script."""
        check_owner("user", self.path)
        script.stage.append(shell_call("make_user", self.path))


@dataclass(frozen=True)
class SwitchDirectory:
    """A push item that replaces several files of a directory atomically, like the kubelet's AtomicWriter.

    Each file `NAME` is a symlink to `..data/NAME`. `..data` is a symlink to the folder with the current files, and one
    rename switches it to a new folder. The previous folders are then removed.

    Args:
        path: the absolute path of a directory that exists, or that an earlier item of the push creates.
        files: the name, content and mode of every file.
        owner: the owner of the files, as for `WriteFile`.
    """

    path: str
    files: tuple[tuple[str, bytes, int], ...] = field(repr=False)
    owner: str = ""

    def add_to(self, script: _PushScript) -> None:
        """Add this item's lines to the script."""
        check_path(self.path)
        name = f"..{script.token}"
        data = f"{self.path}/..data"
        folder = f"{self.path}/{name}"
        script.stage.append(shell_call("link_can_stand", data))
        # The kubelet also uses 0755: the parent directory and each file's mode decide who can read the files.
        script.stage.append(shell_call("make_directory", folder, "755", data))
        script.undo.append(f"{shell_call('links_to', data, name)} || {shell_call('rm -rf', folder)}")
        for file, content, mode in self.files:
            if "/" in file or file.startswith("."):
                raise ValueError(f"{self.path}: {file!r} is not a plain file name")
            script.stage.append(shell_call("link_can_stand", f"{self.path}/{file}"))
            script.write(f"{self.path}/{file}", f"{folder}/{file}", content, mode, self.owner)
        script.stage.append(shell_call("persist", folder))
        script.link(data, name)
        for file, _, _ in self.files:
            script.link(f"{self.path}/{file}", f"..data/{file}")
        script.commit.append(shell_call("remove_others", self.path, name))


class MakeLink(NamedTuple):
    """A push item that creates a symlink, and puts it in place with one rename.

    Args:
        path: the absolute path, which may be missing, a symlink or a regular file. A regular file is first copied to
            `path.nornir-etcd-TIMESTAMP`, which only root can read.
        target: the symlink's target.
    """

    path: str
    target: str

    def add_to(self, script: _PushScript) -> None:
        """Add this item's lines to the script."""
        # An existing file is copied rather than renamed, because a container may be using it.
        backup_path = f"{self.path}{STAGED_PREFIX}{script.token}"
        no_regular_file = f"[ ! -f {quote(self.path)} ] || [ -L {quote(self.path)} ]"
        script.stage.append(f"{no_regular_file} || {shell_call('keep_copy', self.path, backup_path)}")
        script.stage.append(f"{no_regular_file} && {shell_call('link_can_stand', self.path)}")
        script.undo_uncommitted.append(shell_call("rm -f", backup_path))
        script.link(self.path, self.target)


class RunScript(NamedTuple):
    """A push item that runs a script in a subshell between the renames. If it fails, later items are skipped.

    Args:
        script: POSIX sh; it cannot read stdin.
    """

    script: str

    def add_to(self, script: _PushScript) -> None:
        """Add this item's lines to the script."""
        script.commit.append(f"(\n:\n{self.script}\n) </dev/null || exit 1")


PushItem = WriteFile | RewriteFile | MakeDirectory | MakeUser | SwitchDirectory | MakeLink | RunScript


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
    """Reject an owner that chown could misread, for example as an option.

    Raises:
        ValueError: the owner is neither USER nor USER:GROUP.
    """
    if not re.fullmatch(r"[A-Za-z0-9_][\w.-]*(:[A-Za-z0-9_][\w.-]*)?", owner, re.ASCII):
        raise ValueError(f"{path}: {owner!r} is not the name or ID of a user, or USER:GROUP")


def push_items(host: Host, config: Config, items: Sequence[PushItem], *, deadline: float) -> None:
    """Copy files, directories and links to a host.

    All steps that can fail come first: everything is written to temporary names, flushed to disk and checked (by
    SHA-256 if the host has sha256sum, otherwise by size). If this fails or the connection breaks, the host is
    unchanged. Then each item is renamed into place in the given order, and each rename is flushed. So a single file is
    never incomplete. But if the host crashes between two renames, only the first one is done.

    Two pushes into one folder must not overlap, because each removes the other's staged files as leftovers. Commands
    ensure that with the host's lock.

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
        error.remedy = write_failure_remedy(error.found) or error.remedy
        raise


def build_script(items: Sequence[PushItem], token: str) -> tuple[str, bytes]:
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
    if duplicates := sorted({path for path in paths if paths.count(path) > 1}):
        raise ValueError(f"pushed twice: {', '.join(duplicates)}")
    script = _PushScript(token)
    for item in items:
        item.add_to(script)
    stale = [f"{quote(folder)}/{STAGED_PREFIX}*" for folder in dict.fromkeys(script.folders)]
    undo = (*script.undo, '[ -n "$committing" ] || { :', *script.undo_uncommitted[::-1], "}")
    functions = load_scripts(*PLACING, "ssh/obstacles.sh", "ssh/push.sh", work="push")
    lines = [functions, "clean() {", *undo, "} 2>/dev/null"]
    if stale:
        lines.append(f"rm -f {' '.join(stale)}")
    lines += [*script.stage, "committing=yes", *script.commit]
    return "\n".join(lines), b"".join(script.payload)
