"""Links for the package page: project URLs and the README's links, made from the address of the git remote `origin`."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from hatchling.metadata.plugin.interface import MetadataHookInterface


class PackagePage(MetadataHookInterface):
    """Sets `urls` and `readme`. Hatchling does not run it if an sdist's PKG-INFO has both."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Set both fields; without a remote that has a web page, there are no URLs and the README stays as it is."""
        readme = Path(self.root, "README.md").read_text(encoding="utf-8")
        metadata["urls"] = {}
        if home := web_page(origin(self.root)):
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


def origin(root: str) -> str:
    """Return the address of the remote `origin`, or "" without git, repository or remote."""
    # With --git-dir, git does not find the repository of a parent directory.
    command = ["git", "--git-dir", f"{root}/.git", "remote", "get-url", "origin"]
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
