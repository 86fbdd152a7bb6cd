"""Decides what `put_file` changes on a host, and how much of that a diff may show."""

import difflib
import re
import stat
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import MAX_DIFF_LINES, mask_passwords
from nornir_etcd.pki.keys import contains_key

MAX_DIFF_BYTES = 256 * 1024
"""The size of the largest file that has a diff. Larger files are compared by their SHA-256 alone."""
_AMBIGUOUS_MODES = (400, 440, 444, 500)
"""Usual modes that are still valid without their `0o`, but then let the group write: 400 is 0o620."""
_PERMISSION_BITS = 0o777


@dataclass(frozen=True)
class FileContent:
    """What is known about a file's content. `start` has its first `MAX_DIFF_BYTES`, unless they were not read."""

    size: int
    sha256: str = field(repr=False)  # A short password can be found from its digest.
    start: bytes = field(repr=False)


class Account(NamedTuple):
    """A user or a group. Its ID is None if the host does not know the name."""

    name: str
    id: int | None


class PresentFile(NamedTuple):
    """A regular file on a host."""

    content: FileContent
    mode: int
    owner: Account
    group: Account


class ExpectedFile(NamedTuple):
    """The file that the caller has asked for. None means that the caller has left the choice to `plan_file`."""

    path: str
    content: FileContent
    mode: int | None = None
    owner: Account | None = None
    group: Account | None = None
    secret: bool | None = None


class FileChange(NamedTuple):
    """How a file is written. Without an owner or a group, it gets the one that the host gives a new file."""

    mode: int
    owner: Account | None
    group: Account | None
    diff: str
    hides_content: bool = False  # whether the diff leaves out or masks any of the new content


def parse_mode(mode: object) -> int:
    """Return the permission bits for a mode such as "0644", "644" or 0o644.

    Raises:
        InventoryError: it is no mode, or a number that probably lacks its `0o`.
    """
    if isinstance(mode, str) and re.fullmatch("(0o?)?[0-7]{3,4}", mode):
        return int(mode, 8)
    found = repr(mode)
    if isinstance(mode, int) and not isinstance(mode, bool):
        if 0 <= mode <= _PERMISSION_BITS and mode not in _AMBIGUOUS_MODES:
            return mode
        found = f"the number {mode}, which is {mode:04o} in octal"
    raise InventoryError(f'mode: expected octal digits in quotes, such as "0644", found {found}')


def plan_file(present: PresentFile | None, expected: ExpectedFile) -> FileChange | None:
    """Return how to write a file, or None if it is as expected."""
    mode = _default_mode(present, expected) if expected.mode is None else expected.mode
    path = expected.path
    hides_content = bool(_reason_to_hide(present, expected, mode)) or _has_passwords(expected.content)
    if present is None:
        accounts = {"owner": expected.owner, "group": expected.group}
        names = "".join(f", {kind} {account.name}" for kind, account in accounts.items() if account)
        lines = ["--- /dev/null", f"+++ {path} with mode {mode:04o}{names}", *_content_lines(None, expected, mode)]
        return FileChange(mode, expected.owner, expected.group, "\n".join([*lines, ""]), hides_content)
    lines = list(_account_lines(present, expected))
    if mode != present.mode:
        lines.append(f"mode {present.mode:04o} -> {mode:04o}")
    if present.content.sha256 != expected.content.sha256:
        lines += _content_lines(present, expected, mode)
    if not lines:
        return None
    diff = "\n".join([f"--- {path}", f"+++ {path}", *lines, ""])
    return FileChange(mode, expected.owner or present.owner, expected.group or present.group, diff, hides_content)


def _default_mode(present: PresentFile | None, expected: ExpectedFile) -> int:
    is_secret = expected.secret or contains_key(expected.content.start)
    if present is None:
        return 0o600 if is_secret else 0o644
    mode = present.mode
    if any(_account_lines(present, expected)):  # As with chown, a program does not get the rights of its new owner.
        mode &= ~(stat.S_ISUID | stat.S_ISGID)
    # The group keeps its rights, because a service may read the file as one of its members.
    if is_secret and present.content.sha256 != expected.content.sha256:
        mode &= ~stat.S_IRWXO
    return mode


def _account_lines(present: PresentFile, expected: ExpectedFile) -> Iterator[str]:
    for kind, old, new in (("owner", present.owner, expected.owner), ("group", present.group, expected.group)):
        if new and new.id != old.id:
            yield f"{kind} {old.name} -> {new.name}"


def _content_lines(present: PresentFile | None, expected: ExpectedFile, mode: int) -> list[str]:
    """Return the hunks of a unified diff, or one line that says why they are not shown."""
    if reason := _reason_to_hide(present, expected, mode):
        return [f"new content, not shown: {reason}"]
    before = _split_lines(present.content.start) if present else []
    lines = []
    for line in list(difflib.unified_diff(before, _split_lines(expected.content.start)))[2:]:
        lines.append(mask_passwords(line.removesuffix("\n")))
        if not line.endswith("\n"):
            lines.append("\\ No newline at end of file")
    return lines


def _reason_to_hide(present: PresentFile | None, expected: ExpectedFile, mode: int) -> str:
    """Return why the content has no diff; empty if it has one. A diff also shows the old content, so both count."""
    contents = [expected.content, present.content] if present else [expected.content]
    common_bits = mode & present.mode if present else mode
    if expected.secret:
        return "it is secret"
    if any(contains_key(content.start) for content in contents):
        return "the old or the new file has a private key"
    if any(content.size > MAX_DIFF_BYTES or content.start.count(b"\n") > MAX_DIFF_LINES for content in contents):
        return "the old or the new file is too long"
    if not all(_is_text(content.start) for content in contents):
        return "the old or the new file is not UTF-8 text"
    if expected.secret is None and not common_bits & stat.S_IROTH:
        return "not all users may read the file; pass secret=False to see it"
    return ""


def _has_passwords(content: FileContent) -> bool:
    return any(mask_passwords(line) != line for line in content.start.decode().splitlines())


def _is_text(content: bytes) -> bool:
    return b"\0" not in content and content.decode(errors="replace").encode() == content


def _split_lines(content: bytes) -> list[str]:
    """Split a text only at newlines, and keep them, so that a diff shows a change of the line endings."""
    return re.findall(r"[^\n]*\n|[^\n]+", content.decode())
