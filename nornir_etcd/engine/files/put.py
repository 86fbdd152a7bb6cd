"""Puts a text, a file or a rendered template on a host, unless the host already has it."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path, PurePath
from typing import Any

from nornir.core.task import Result, Task

from nornir_etcd.apply.hosts.file import content_of, read_destination, replace_file
from nornir_etcd.engine.files.template import render_template
from nornir_etcd.engine.log import hide_arguments
from nornir_etcd.engine.restraint import is_within_dry_run
from nornir_etcd.exceptions import CommandFailed, CommandTimeout, ConnectionLost, InventoryError, NornirEtcdError
from nornir_etcd.plan.file_change import Account, ExpectedFile, parse_mode, plan_file
from nornir_etcd.ssh.obstacles import write_failure_remedy
from nornir_etcd.ssh.push import check_path
from nornir_etcd.workspace import workspace_folder


def put_file(  # noqa: PLR0913 - all but the first two are keywords
    task: Task,
    path: str | PurePath,
    *,
    text: str | bytes | None = None,
    file: str | PurePath | None = None,
    template: str | PurePath | None = None,
    variables: Mapping[str, Any] | None = None,
    filters: Mapping[str, Callable[..., Any]] | None = None,
    mode: str | int | None = None,
    owner: str | int | None = None,
    group: str | int | None = None,
    secret: bool | None = None,
    dry_run: bool | None = None,
) -> Result:
    """Put a text, a file or a template on the host, as root. Content, mode and owner change with one rename.

    Args:
        task: Nornir's task.
        path: the file's absolute path on the host. Missing folders are created with mode 0755.
        text: the exact content. No newline is added.
        file: a file on the controller, which is copied byte for byte. A relative path begins at the workspace.
        template: a file on the controller, which nornir-jinja2 renders with the host's variables and settings.
        variables: further variables for the template. They take precedence, and are not rendered themselves.
        filters: further Jinja filters for the template, by name.
        mode: such as `"0644"` or `0o644`. By default, a file keeps its mode. A new file gets 0644. If new content is
            secret or has a private key, a new file gets 0600, and an existing one loses the rights of other users.
        owner: a user's name or ID. By default, a file keeps its owner, and a new file belongs to root.
        group: the same for the group.
        secret: whether to keep the old and the new content out of the diff and of errors. By default, only a file
            that all users may read has a diff. A file with a private key never has one.
        dry_run: only report what would change.

    Returns:
        `changed` and `diff`. If the task has failed, even for an invalid argument, `result` and `exception` have the
        reason in one line.
    """
    try:
        _check_sources(text, file, template, needs_template=bool(variables or filters))
        bits = None if mode is None else parse_mode(mode)
        if template is not None:
            location = _controller_path(task, "template", template)
            text = render_template(task, location, variables or {}, filters or {}, secret=secret)
        source = _encode(text) if file is None else _controller_path(task, "file", file)
        expected = ExpectedFile(
            _host_path(path), content_of(source), bits, _account("owner", owner), _account("group", group), secret
        )
        return _put(task, expected, source, dry_run=task.is_dry_run(dry_run) or is_within_dry_run())
    except NornirEtcdError as error:  # If it were raised, Nornir would put a traceback into the result.
        return _failure(task, error)


# `nr.run` logs the arguments before it calls a task, so the task itself would be too late to prevent that.
hide_arguments(put_file)


def _put(task: Task, expected: ExpectedFile, source: bytes | Path, *, dry_run: bool) -> Result:
    present, expected, obstacle = read_destination(task, expected)
    change = plan_file(present, expected)
    if change is None:
        return Result(task.host, result="")
    problem = f"{expected.path} cannot be written"
    if obstacle:
        raise CommandFailed(problem, host=task.host.name, found=obstacle, remedy=write_failure_remedy(obstacle))
    accounts = {"user": change.owner, "group": change.group}
    missing = " and ".join(
        f"the {kind} {account.name}" for kind, account in accounts.items() if account and account.id is None
    )
    if dry_run:  # The dry run may have skipped the task that creates the user.
        warning = missing and f"a real run fails unless an earlier task creates {missing}"
        # A runbook's plan keeps a slow digest of this, so that `--plan` notices other content.
        hidden = expected.content.sha256 if change.hides_content else ""
        return Result(task.host, result=warning, changed=True, diff=change.diff, hidden_sha256=hidden)
    if missing:
        remedy = "correct the name, or create it first"
        raise CommandFailed(problem, host=task.host.name, found=f"the host lacks {missing}", remedy=remedy)
    try:
        replace_file(task, expected, change, source)
    except (ConnectionLost, CommandTimeout) as error:
        return _failure(task, error, may_have_changed=True)
    return Result(task.host, result="", changed=True, diff=change.diff)


def _failure(task: Task, error: NornirEtcdError, *, may_have_changed: bool = False) -> Result:
    return Result(task.host, result=str(error), failed=True, exception=error, changed=may_have_changed)


def _check_sources(text: object, file: object, template: object, *, needs_template: bool) -> None:
    if sum(source is not None for source in (text, file, template)) != 1:
        raise InventoryError("expected exactly one of text, file and template")
    if needs_template and template is None:
        raise InventoryError("variables and filters only apply to template: text and file are not rendered")


def _host_path(path: object) -> str:
    single_slashes = re.sub("/+", "/", str(path))  # A variable for a folder often ends with a slash.
    try:
        check_path(single_slashes)
    except ValueError:
        expected = "an absolute path that ends with the file's name, without . and .."
        raise InventoryError(f"path: expected {expected}, found {str(path)!r}") from None
    return single_slashes


def _controller_path(task: Task, argument: str, path: object) -> Path:
    """Return a path on the controller. The error does not quote the value, which may be the content by mistake."""
    if not isinstance(path, str | PurePath) or not str(path).isprintable() or "{{" in str(path):
        raise InventoryError(f"{argument}: expected the path of a file on the controller")
    try:
        return workspace_folder(task.host.defaults.data) / Path(path).expanduser()
    except RuntimeError:
        raise InventoryError(f"{argument}: {path}: the controller has no such home folder") from None


def _encode(text: object) -> bytes:
    if isinstance(text, bytes):
        return text
    if not isinstance(text, str):
        raise InventoryError(f"text: expected a string or bytes, found {type(text).__name__}")
    try:
        return text.encode()
    except UnicodeEncodeError:
        raise InventoryError("text: found a character that UTF-8 cannot encode; pass bytes") from None


def _account(argument: str, name: object) -> Account | None:
    if name is None:
        return None
    if not re.fullmatch(r"\w[\w.@$ -]*", str(name)):
        remedy = "; pass owner and group separately" if ":" in str(name) else ""
        raise InventoryError(f"{argument}: expected a name or an ID, found {name!r}{remedy}")
    return Account(str(name), None)
