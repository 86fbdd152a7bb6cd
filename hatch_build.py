"""What a build reads from Git: the version, and the links of the package page, from the remote `origin`."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from hatchling.metadata.plugin.interface import MetadataHookInterface

RELEASE = "0.4.0"
"""The newest section of CHANGELOG.md."""
SOURCES = Path(__file__).parent


def version(root: Path = SOURCES) -> str:
    """Return the release, the number of commits and the last of them: 0.4.0.post1203+g1a2b3c4d5.

    Tags are not read: not every clone has them, and a count from a new tag would start below the builds before it.
    It is not a pre-release, which pip would skip. An sdist does not need this: its PKG-INFO has the version.
    """
    commit = git(root, "rev-parse", "--verify", "--quiet", "HEAD")
    if not commit:
        _warn(f"no commit can be read with git, so the version is only {RELEASE}; build in a clone, with git installed")
        return RELEASE
    if git(root, "rev-parse", "--is-shallow-repository") == "true":
        _warn("the clone is shallow, so the version is too low; run `git fetch --unshallow`")
    count = git(root, "rev-list", "--count", commit)
    dirty = ".dirty" if git(root, "status", "--porcelain", "--untracked-files=no") else ""
    return f"{RELEASE}.post{count}+g{commit[:9]}{dirty}"  # git's own abbreviation differs between clones


def _warn(text: str) -> None:
    sys.stderr.write(f"warning: nornir-etcd: {text}\n")


class PackagePage(MetadataHookInterface):
    """Sets `urls` and `readme`. Hatchling does not run it if an sdist's PKG-INFO has both."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Set both fields; without a remote that has a web page, there are no URLs and the README stays as it is."""
        readme = Path(self.root, "README.md").read_text(encoding="utf-8")
        metadata["urls"] = {}
        if home := web_page(git(Path(self.root), "remote", "get-url", "origin")):
            readme = re.sub(r"(!\[[^]]*\]\()(?!https?:)", rf"\1{home}/raw/HEAD/", readme)
            readme = re.sub(r"(\]\()(?!https?:|#)", rf"\1{home}/blob/HEAD/", readme)
            metadata["urls"] = {
                "Homepage": home,
                "Documentation": f"{home}/blob/HEAD/docs/README.md",
                "Changelog": f"{home}/blob/HEAD/CHANGELOG.md",
                "Issues": f"{home}/issues",
                "Source": home,
            }
        metadata["readme"] = {"content-type": "text/markdown", "text": readme}


def git(root: Path, *words: str) -> str:
    """Return what a command of git prints, or "" without git or a repository."""
    # With --git-dir, git does not find the repository of a parent directory. Without locks, `sudo pip install` leaves
    # no index that belongs to root.
    command = ["git", "--no-optional-locks", f"--git-dir={root}/.git", f"--work-tree={root}", *words]
    try:
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()  # noqa: S603
    except OSError:
        return ""


def web_page(remote: str) -> str:
    """Return the web page of a remote, without user and password, or "" for a path."""
    url = urlsplit(re.sub(r"^([^/:]+):(?=[^/])", r"ssh://\1/", remote))  # git@host:owner/project is short for ssh://
    if url.scheme not in {"https", "ssh"}:
        return ""
    host = url.netloc.rpartition("@")[2]
    if url.scheme == "ssh":
        host = re.sub(r":\d+$", "", host)
    return f"https://{host}{url.path.rstrip('/').removesuffix('.git')}"
