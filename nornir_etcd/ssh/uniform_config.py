"""Recognises an ssh config that treats all hosts alike, as the default of most systems does (ssh_config(5)).

One answer of `ssh -G` then serves all hosts. In doubt, a config is not uniform, and ssh is asked for each host.
"""

import re
from collections.abc import Iterable
from pathlib import Path

from nornir_etcd.util import textfile
from nornir_etcd.util.memo import remembered

Version = tuple[tuple[str, int, int, bytes], ...]
"""All that ssh considers of its files: path, mode, owner and content of each."""

_BY_HOST = r"match|hostname|proxyjump|canonical\w+"
_SETTING = r"(\w+)[ \t=]+([^%$]*)"
"""Keyword and value, without tokens and variables."""
_INCLUDED = r"(?:/[\w-][\w.-]*)+/[\w*][\w.*-]*"
"""One absolute path, with wildcards only in its last part."""
_BYTE = r"(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
_PLAIN_HOST = rf"[a-z][a-z0-9_.-]*|{_BYTE}(?:\.{_BYTE}){{3}}"
_MOST_DEPTH = 4


def is_plain_host(host: str) -> bool:
    """Return whether ssh leaves a name as it is. It rewrites capitals, `user@host`, and other forms of addresses."""
    return re.fullmatch(_PLAIN_HOST, host) is not None


@remembered
def uniform_version(files: tuple[Path, ...]) -> Version | None:
    """Return the present version of a config and of the files that it includes; None if it may depend on the host."""
    try:
        return _version(files, _MOST_DEPTH)
    except (OSError, ValueError):
        return None


def _version(files: Iterable[Path], depth: int) -> Version:
    version: Version = ()
    for file in filter(Path.exists, files):
        if not depth or not file.is_file():  # what is read from a pipe would be missing for ssh
            raise ValueError(file)
        state = file.stat()
        content = textfile.read_bytes(file)
        version += ((str(file), state.st_mode, state.st_uid, content),)
        for pattern in _includes(content.decode()):
            version += _version(sorted(pattern.parent.glob(pattern.name)), depth - 1)
    return version


def _includes(text: str) -> list[Path]:
    """Return the patterns of the files that a config includes.

    Raises:
        ValueError: a line may depend on the host.
    """
    patterns = []
    for line in map(str.strip, text.split("\n")):
        if not line or line.startswith("#"):
            continue
        setting = re.fullmatch(_SETTING, line)
        if setting is None:
            raise ValueError(line)
        keyword = setting[1].lower()
        value = setting[2]
        if re.fullmatch(_BY_HOST, keyword) or (keyword == "host" and value != "*"):
            raise ValueError(line)
        if keyword == "include":
            if not re.fullmatch(_INCLUDED, value):
                raise ValueError(line)
            patterns.append(Path(value))
    return patterns
