"""Recognises the type of a file by its first bytes."""

import re

HEAD_BYTES = 65 * 1024
"""Bytes needed to recognise a file. They include the second meta page of a database with the largest page size."""

_CONTAINERS = {
    "gzip": rb"\x1f\x8b\x08",
    "bzip2": rb"BZh[1-9](1AY&SY|\x17rE8P\x90)",
    "xz": rb"\xfd7zXZ\x00",
    "zstd": rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18",  # pzstd begins with a skippable frame (RFC 8878, 3.1.2)
    "zip": rb"PK(\x03\x04|\x05\x06)",
    "age": rb"age-encryption\.org/v1\n(?!-> scrypt )",
    "tar": rb"(?s).{257}ustar[\0 ]",
}
_UNPACK = "unpack it with `{}`, and pass the result"
_DECRYPT = "decrypt it with `{}`, and pass the result"
_DOWNLOAD = "a server's answer was saved instead: download the snapshot again"
_COPY = "check the command that saved or copied it, or use another one"
_WRONG_FILES = (
    (rb"\Z", "an empty file", _COPY),
    (rb"\0+\Z", "zeros at its beginning", _COPY),
    (
        rb"(?s).{16}(\xed\xda\x0c\xed|\xed\x0c\xda\xed)",
        "a database that is truncated or damaged in its first pages",
        _COPY,
    ),
    (rb"version https://git-lfs\.", "a Git LFS pointer", "get the file with `git lfs pull`"),
    (rb"/annex/objects/", "a git-annex pointer", "get the file with `git annex get`"),
    (rb"(?i)(\xef\xbb\xbf)?\s*<(!doctype html|html|head|body|!--)", "an HTML page", _DOWNLOAD),
    (rb"(\xef\xbb\xbf)?\s*<(\?xml|Error>)", "XML, such as an error of S3", _DOWNLOAD),
    (rb'(?s)\s*\{\s*"alarms":.*"archive":', "the manifest of a backup", "pass the .tar.zst file beside it"),
    (rb'\s*\{\s*"', "JSON", _COPY),
    (rb"\xff\xfe", "UTF-16 text, as `>` in PowerShell makes of any output", "copy it again with scp or `kubectl cp`"),
    (rb"SQLite format 3\0", "an SQLite database, as k3s has without etcd", "etcd cannot use it: pass another file"),
    (rb"(?s).{8}\x08\x04\x10", "a WAL file of etcd", "pass member/snap/db of the same data directory"),
    (rb"7z\xbc\xaf\x27\x1c", "a 7z archive", _UNPACK.format("7z x")),
    (rb"Rar!\x1a\x07", "a RAR archive", _UNPACK.format("unrar x")),
    (rb"\x04\x22\x4d\x18", "a file compressed with lz4", _UNPACK.format("lz4 -d")),
    (rb"PK\x07\x08", "a part of a split zip", _UNPACK.format("7z x")),
    (rb"age-encryption\.org/", "a file that age encrypted with a passphrase", _DECRYPT.format("age -d")),
    (rb"-----BEGIN AGE ENCRYPTED", "a file that age encrypted as text", _DECRYPT.format("age -d")),
    (
        rb"(?s)-----BEGIN PGP MESSAGE|\x8c.\x04|\x84.\x03|\x85..\x03",
        "a file encrypted with GPG",
        _DECRYPT.format("gpg -d"),
    ),
    (rb"Salted__", "a file encrypted with OpenSSL", _DECRYPT.format("openssl enc -d")),
    (rb"\$ANSIBLE_VAULT;", "a file encrypted with Ansible Vault", _DECRYPT.format("ansible-vault decrypt")),
    (rb"[A-Za-z0-9+/\r\n]{1000}", "text in base64", _UNPACK.format("base64 -d")),
    (rb"[^\0-\x08\x0e-\x1a]+\Z", "text", _COPY),
)
"""Files that users mistake for a snapshot: the pattern of their first bytes, a description, and the remedy."""


def container_format(head: bytes) -> str | None:
    """Return the format of a file that may have a snapshot in it, such as gzip or tar; None for any other file."""
    return next((name for name, pattern in _CONTAINERS.items() if re.match(pattern, head)), None)


def describe_wrong_file(head: bytes) -> tuple[str, str]:
    """Return a description and a remedy for a file that is neither a database nor a container format.

    The description never quotes the content, which may be secret.
    """
    for pattern, kind, remedy in _WRONG_FILES:
        if re.match(pattern, head):
            return kind, remedy
    return "another kind of file", "pass a file of `etcdctl snapshot save`, or a copy of member/snap/db"
