"""Keeps the keys, passphrases and backups that an inventory names out of Git.

Every command does this, even a dry run, because `git add -A` may follow any of them. A rule is written before its file
exists, and before the workspace is a repository. A secret that Git has all the same is reported.
"""

import logging
import os
import re
import shlex
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path
from stat import S_IMODE
from typing import NamedTuple

from nornir.core.inventory import Inventory

from nornir_etcd.backups.local import is_in_workspace
from nornir_etcd.backups.workspace_key import PRIVATE_KEY
from nornir_etcd.engine import git
from nornir_etcd.etcd_client.connection import CONNECTION_NAME
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.settings.load import WORKSPACE
from nornir_etcd.signers.private_files import GIT_IGNORE, IGNORE_ALL, SNAPSHOTS, write_gitignore
from nornir_etcd.ssh.options import merged_options
from nornir_etcd.util import textfile
from nornir_etcd.workspace import IGNORED_COMMENT, is_workspace, workspace_folder

logger = logging.getLogger(__name__)
_SETTINGS = ("etcd_backup_identity", "etcd_ca_passphrase_file")
_KEYS = ("*-key.pem", "*.key")
_ARCHIVES = "*.tar.zst*"
_IDENTITY_FILE = r'(?im)^\s*IdentityFile[\s=]+"?([^"\n%$]+?)"?\s*$'
"""A line of an ssh config that names a key without a token or a variable."""


class _Secret(NamedTuple):
    """A secret file, or with `pattern` the secret files below a folder. `source` is the setting that names it."""

    source: str
    path: Path
    pattern: str = ""

    @property
    def example(self) -> Path:
        """A path that Git ignores if it ignores this secret."""
        return self.path / self.pattern.replace("*", "x")

    def includes(self, file: Path) -> bool:
        if not self.pattern:
            return file == self.path
        return file.is_relative_to(self.path) and fnmatchcase(file.name, self.pattern)


def keep_out_of_git(inventory: Inventory, clusters: Collection[Cluster]) -> tuple[str, ...]:
    """Add the missing rules to .gitignore, and return a warning for each secret that Git tracks or would add."""
    workspace = workspace_folder(inventory.defaults.data).resolve()
    # After a plain `InitNornir`, the working directory may be any folder, such as the home directory.
    is_known = (
        WORKSPACE in inventory.defaults.data or getattr(inventory, "config_file", None) or is_workspace(workspace)
    )
    top = git.repository_of(workspace) or (workspace if is_known else None)
    by_top: dict[Path, list[_Secret]] = {}
    stored = (secret for cluster in clusters for secret in _stored_secrets(cluster, workspace, top))
    for secret in dict.fromkeys((*_named_secrets(inventory, clusters), *stored)):
        if top and secret.path.is_relative_to(top):
            by_top.setdefault(git.repository_of(secret.example.parent) or top, []).append(secret)
        elif not is_known and (repository := git.repository_of(secret.example.parent)):
            by_top.setdefault(repository, []).append(secret)
    warnings: list[str] = []
    for folder, secrets in by_top.items():
        _ignore(secrets, folder, workspace)
        warnings += _warnings(secrets, folder)
    return tuple(warnings)


def _named_secrets(inventory: Inventory, clusters: Collection[Cluster]) -> Iterator[_Secret]:
    """Yield the secret files by their real paths, because Git only stores the name of a symlink's target."""
    names: set[tuple[str, object]] = set()
    configs: set[str] = set()
    for member in (member for cluster in clusters for member in cluster.hosts):
        host = inventory.hosts[member.name]
        login = merged_options(host).extras or {}
        client = host.get_connection_parameters(CONNECTION_NAME).extras or {}
        names |= {(name, getattr(member.settings, name)) for name in _SETTINGS}
        names |= {("key_file", str(login.get("key_file") or "")), ("etcd.extras.key", str(client.get("key") or ""))}
        configs.add(str(login.get("ssh_config_file") or ""))
    for config in filter(None, configs):
        text = os.fsdecode(_content(_real_path(config)))
        names |= {("IdentityFile", name) for name in re.findall(_IDENTITY_FILE, text) if name != "none"}
    for source, path in sorted({(source, _real_path(name)) for source, name in names if name}):
        # A folder or a public key is a mistake that the run reports, or selects a key of the SSH agent.
        if not (path.is_dir() or path.suffix == ".pub" or path.is_relative_to(_real_path("~/.ssh"))):
            yield _Secret(source, path)


def _real_path(name: object) -> Path:
    """Resolve `~` and symlinks. Unlike `Path.expanduser`, this does not fail for a user without a home directory."""
    return Path(os.path.realpath(os.path.expanduser(str(name).replace("\0", ""))))  # noqa: PTH111 - see above


def _stored_secrets(cluster: Cluster, workspace: Path, top: Path | None) -> Iterator[_Secret]:
    """Yield a cluster's keys and backups. A store on another disk is skipped, because it may hang."""
    settings = cluster.members[0].settings
    certificates = _real_path(settings.generate_certs_dir)
    with suppress(PkiError):  # A user without write access can still read the workspace.
        write_gitignore(certificates)
    if os.path.lexists(workspace / PRIVATE_KEY):
        yield _Secret(PRIVATE_KEY, _real_path(workspace / PRIVATE_KEY))
    yield from (_Secret("generate_certs_dir", certificates, pattern) for pattern in _KEYS)
    store = Path(os.path.normpath(Path(settings.etcd_backup_store).absolute()))
    if top and is_in_workspace(store / cluster.name, top):
        yield _Secret("etcd_backup_store", store / cluster.name, _ARCHIVES)
    for folder in (store, workspace / "snapshots" / cluster.name):
        if top and is_in_workspace(folder, top) and any(folder.glob(SNAPSHOTS)):
            yield _Secret("etcd_backup_store", folder, SNAPSHOTS)


def _ignore(secrets: Iterable[_Secret], top: Path, workspace: Path) -> None:
    """Add a rule for each secret that lacks one. A folder that does not exist gets its own when it is created."""
    uncovered = [secret for secret in secrets if not secret.pattern or secret.path.is_dir()]
    uncovered = [secret for secret in uncovered if not _ignores_all(secret.example, top)]
    ignored = git.ignored_paths(top, [secret.example for secret in uncovered])
    for secret in uncovered:
        if secret.example in ignored:
            continue
        if secret.pattern:
            _append_rule(secret.path, secret.pattern)
            continue
        is_below_workspace = secret.path.is_relative_to(workspace) and workspace.is_relative_to(top)
        folder = workspace if is_below_workspace else top
        _append_rule(folder, "/" + re.sub(r"[\\*?\[ ]", r"\\\g<0>", str(secret.path.relative_to(folder))))


def _ignores_all(file: Path, top: Path) -> bool:
    """Whether a folder above a file ignores all that it has, as ours do. This needs neither Git nor a repository."""
    return any(_content(folder / GIT_IGNORE) == IGNORE_ALL for folder in file.parents if folder.is_relative_to(top))


def _content(path: Path) -> bytes:
    """Return the content of a regular file; empty if it cannot be read."""
    with suppress(OSError):
        if path.is_file():
            return textfile.read_bytes(path)
    return b""


def _append_rule(folder: Path, rule: str) -> None:
    """Add a line to a folder's .gitignore. It goes to the end, because a later line overrules an earlier one."""
    path = folder / GIT_IGNORE
    try:
        if path.is_symlink() or "\n" in rule:  # Git does not follow such a link, and has no escape for a line break.
            return
        content = textfile.read_bytes(path) if path.exists() else b""
        lines = content.splitlines()
        if os.fsencode(rule) in lines:
            return
        added = [rule] if IGNORED_COMMENT.encode() in lines else [IGNORED_COMMENT, rule]
        if content and not content.endswith(b"\n"):
            content += b"\n"
        content += os.fsencode("".join(f"{line}\n" for line in added))
        # The file keeps its mode, and root leaves it to the workspace's owner.
        state = (path if path.exists() else folder).stat()
        owner = (state.st_uid, state.st_gid) if os.geteuid() == 0 else None
        textfile.write(path, content, S_IMODE(state.st_mode) if path.exists() else None, owner)
    except OSError as error:
        logger.info("%s: cannot add %s: %s", path, rule, error.strerror)
    else:
        logger.info("%s: added %s", path, rule)


def _warnings(secrets: list[_Secret], top: Path) -> Iterator[str]:
    """Yield one warning for the tracked files of each setting, and one for those that Git would add."""
    if git.repository_of(top) is None:
        return
    groups: dict[tuple[str, bool], list[str]] = {}
    for file, is_tracked in git.visible_files(top, {secret.path for secret in secrets}).items():
        if secret := next((secret for secret in secrets if secret.includes(file)), None):
            groups.setdefault((secret.source, is_tracked), []).append(str(file.relative_to(top)))
    program = "git" if Path.cwd() == top else f"git -C {shlex.quote(str(top))}"
    for (source, is_tracked), names in groups.items():
        listed = shlex.join(names)
        if is_tracked:
            yield (
                f"{source}: Git tracks a secret; run `{program} --literal-pathspecs rm --cached -- {listed}` "
                "and commit, and replace the secret if others can read the repository, because its history keeps it"
            )
        else:
            yield f"{source}: `git add` would add a secret; add {listed} to {top / GIT_IGNORE}, or move it elsewhere"
