"""Suggests a remedy when a file on a host cannot be written."""

import re

_REMEDIES = {
    "read-only file system": "mount it for writing",
    "no space left|quota exceeded": "delete files there",
    "is immutable|is append-only|operation not permitted": "if `lsattr -d` shows i or a, remove it with `chattr -ia`",
    "is a mount point|resource busy": "mount its folder instead, or unmount it",
    "kubelet's folder": "put both on one file system: the kubelet must never see an incomplete manifest",
    "is not a regular file|is not a directory": "move it away",
}
"""The remedies, keyed by a pattern that matches the error messages of obstacles.sh and of the C library."""


def write_failure_remedy(cause: str) -> str:
    """Return the remedy for the error message of a failed write; empty if the message is not recognised."""
    return next((remedy for pattern, remedy in _REMEDIES.items() if re.search(pattern, cause, re.IGNORECASE)), "")
