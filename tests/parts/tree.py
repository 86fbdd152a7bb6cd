"""The code that a result belongs to.

It is known by its content and not by its commit, so a commit of results or of documentation keeps the results.
"""

from __future__ import annotations

import hashlib
import os
import subprocess
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.parts import PartsError, record, seconds

TEXTS = (".md", ".txt", ".log", ".out")
"""Pages, summaries, and the output of a run, such as nohup.out."""
READ_BY_CODE = ("nornir_etcd/", "templates/", "tests/data/")
"""A text in these folders is code too."""
NOT_OF_PACKAGE = ("tests/", "benchmarks/", ".ci/", "Makefile", "mkdocs.yml", ".gitignore")


def is_code(path: str) -> bool:
    """Everything counts as code unless it is known not to, so a new folder is never missed."""
    if path.startswith(READ_BY_CODE):
        return True
    return not (path.startswith(("docs/", f"{record.FOLDER}/")) or path.endswith(TEXTS) or path == seconds.FILE)


@dataclass(frozen=True)
class Tree:
    root: Path

    def code(self) -> str:
        """Return the digest of all code, committed or not."""
        return self._digest(filter(is_code, self._files()))

    def package(self) -> str:
        """Return the digest of the code that users get, and of the versions of its dependencies."""
        return self._digest(path for path in self._files() if is_code(path) and not path.startswith(NOT_OF_PACKAGE))

    def sources(self, pages: Mapping[str, str]) -> dict[str, str]:
        """Return for each file of tests the digest of itself and of its pages."""
        return {file: self._digest([file])[:6] + digest[:6] for file, digest in pages.items()}

    def pages(self, test_files: Iterable[str]) -> dict[str, str]:
        """Return for each file the digest of the pages that it names in a string: some tests run a page's commands."""
        pages = [path for path in self._files() if path.endswith(".md")]
        digests = {}
        for file in test_files:
            source = (self.root / file).read_text(encoding="utf-8")
            digests[file] = self._digest(page for page in pages if f'{Path(page).name}"' in source)
        return digests

    def commit(self) -> str:
        commit = self._git("rev-parse", "--short", "HEAD").strip()
        changed = self._git("diff", "--name-only", "-z", "HEAD")
        added = self._git("ls-files", "-z", "--others", "--exclude-standard")
        edited = any(is_code(path) for path in (changed + added).split("\0") if path)
        return f"{commit} with uncommitted changes" if edited else commit

    def _files(self) -> list[str]:
        paths = self._git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
        return sorted({path for path in paths if (self.root / path).is_file()})

    def _digest(self, paths: Iterable[str]) -> str:
        digest = hashlib.sha256()
        for path in paths:
            file = self.root / path
            mode = b"x" if os.access(file, os.X_OK) else b"-"
            digest.update(os.fsencode(path) + b"\0" + mode + hashlib.sha256(file.read_bytes()).digest())
        return digest.hexdigest()[:12]

    def _git(self, *arguments: str) -> str:
        try:
            git = subprocess.run(["git", *arguments], cwd=self.root, capture_output=True, check=False)  # noqa: S603, S607
        except FileNotFoundError:
            raise PartsError("git is missing, and results are kept by the files that it lists: install it") from None
        if git.returncode:
            reason = os.fsdecode(git.stderr).partition("\n")[0]
            raise PartsError(f"git {arguments[0]} failed ({reason}): run this in a clone of the repository")
        return os.fsdecode(git.stdout)
