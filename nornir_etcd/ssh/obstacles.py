"""The remedies for what keeps a file on a host from being written."""

import re

_REMEDIES = {
    "read-only file system": "mount it for writing",
    "no space left|quota exceeded": "delete files there",
    "is immutable|is append-only|operation not permitted": "if `lsattr -d` shows i or a, remove it with `chattr -ia`",
    "is a mount point|resource busy": "mount its folder instead, or unmount it",
    "kubelet's folder": "put both on one file system: the kubelet must never see an incomplete manifest",
    "is not a regular file|is not a directory": "move it away",
}
"""By the words of obstacles.sh, and those of the C library."""


def remedy_for(cause: str) -> str:
    """Return what to do about the cause of a failed write; empty if it is not known."""
    return next((remedy for words, remedy in _REMEDIES.items() if re.search(words, cause, re.IGNORECASE)), "")
