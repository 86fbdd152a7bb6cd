"""Validates the variables of backups. Each function returns a normalized value, or raises InvalidValue."""

import re
from urllib.parse import unquote, urlsplit

from nornir_etcd.settings.problems import InvalidValue
from nornir_etcd.settings.values import controller_path, require_match, require_string, validate_items
from nornir_etcd.util.foreign_paths import LOCAL_FOLDER_REMEDY, is_remote

S3 = "s3://"
AZURE = "az://"
GOOGLE = "gs://"
SFTP = "sftp://"

_PREFIX = r"(/[A-Za-z0-9._-]+)*/?"
_STORE_URLS = {
    # Bucket names: https://docs.aws.amazon.com/AmazonS3/latest/userguide/bucketnamingrules.html
    S3: ("BUCKET/PREFIX", rf"[a-z0-9][a-z0-9.-]{{1,61}}[a-z0-9]{_PREFIX}"),
    AZURE: ("CONTAINER/PREFIX", rf"[a-z0-9][a-z0-9-]{{1,61}}[a-z0-9]{_PREFIX}"),
    GOOGLE: ("BUCKET/PREFIX", rf"[a-z0-9][a-z0-9._-]{{1,220}}[a-z0-9]{_PREFIX}"),
    SFTP: (
        "USER@HOST:PORT/FOLDER",
        r"(\w[\w.@-]*@)?(\w[\w.-]*|\[[0-9A-Fa-f:.]+\])(:(?P<port>[1-9][0-9]{0,4}))?(/~|/[\w.+-]+)(/[\w.+-]+)*/?",
    ),
}
"""For each kind of store that is not a folder: how the rest of its URL is described, and the pattern for it."""
_MAX_PORT = 65535
_SCHEME_ALIASES = {"s3a://": S3, "gcs://": GOOGLE}
_SFTP_REMEDY = f"write {SFTP}USER@HOST/FOLDER"
_AZURE_REMEDY = f"write {AZURE}CONTAINER/PREFIX, and the account's URL in etcd_backup_endpoint"
_MOUNT_REMEDY = "mount a folder of another machine, and set the path of the mount"
_SCHEME_REMEDIES = {
    **dict.fromkeys(("nfs", "smb", "cifs", "ftp", "file"), _MOUNT_REMEDY),
    **dict.fromkeys(("ssh", "scp", "rsync"), _SFTP_REMEDY),
    **dict.fromkeys(("azure", "abfs", "abfss", "wasb", "wasbs"), _AZURE_REMEDY),
}
_CREDENTIALS_REMEDY = "credentials do not belong in the URL: pass them in the cloud's own environment variables"
# These are age's own keys (https://github.com/C2SP/C2SP/blob/main/age.md), and the two types of SSH keys that age
# accepts.
_RECIPIENTS = "public keys: age1..., ssh-ed25519 ... or ssh-rsa ..."
_RECIPIENT = r"age1[0-9a-z]{58}|ssh-(ed25519|rsa) [A-Za-z0-9+/]{60,2000}={0,2}( .*)?"


def is_store_url(location: str) -> bool:
    """Return whether a valid location of backups is a URL, and not a folder on the controller."""
    return location.startswith(tuple(_STORE_URLS))


def backup_location(value: object) -> str:
    """Validate and normalise the location of backups: a folder on the controller, or the URL of a store."""
    expected = f"a folder on the controller, or a URL with {S3}, {AZURE}, {GOOGLE} or {SFTP}"
    text = require_string(value, expected)
    scheme, _, after_scheme = text.partition(":")
    scheme = scheme.lower()
    if scheme == "file" and (folder := re.fullmatch(r"(?://(?:localhost)?)?(/[^/].*)", after_scheme)):
        return controller_path(unquote(folder[1]))
    start = _SCHEME_ALIASES.get(f"{scheme}://", f"{scheme}://")
    if start in _STORE_URLS and after_scheme:
        return _store_location(start, after_scheme)
    if after_scheme.startswith("//"):
        raise InvalidValue(expected, _SCHEME_REMEDIES.get(scheme, "a server's URL belongs in etcd_backup_endpoint"))
    if text.startswith("//"):
        raise InvalidValue(expected, f"{_MOUNT_REMEDY}; for a local folder, write one slash")
    if is_remote(text):
        raise InvalidValue(expected, f"{_SFTP_REMEDY}, or {_MOUNT_REMEDY}; {LOCAL_FOLDER_REMEDY}")
    return controller_path(text)


def _store_location(start: str, after_scheme: str) -> str:
    form, pattern = _STORE_URLS[start]
    expected = start + form
    if not after_scheme.startswith("//"):
        raise InvalidValue(expected, f"write {start} with two slashes")
    rest = after_scheme.removeprefix("//")
    if start == SFTP and re.match(r"[^/:\[]*:.*@", rest):
        raise InvalidValue(expected, "a password does not belong in the URL: log in with a key or an SSH agent")
    if start != SFTP and re.search(r"\?|:.*@", rest):
        raise InvalidValue(expected, _CREDENTIALS_REMEDY)
    parts = re.fullmatch(pattern, rest)
    if not parts or ".." in rest or int(parts.groupdict().get("port") or 0) > _MAX_PORT:
        raise InvalidValue(expected, _AZURE_REMEDY if start == AZURE and "." in rest.partition("/")[0] else "")
    if start in {AZURE, GOOGLE}:  # An HTTP client drops a dot from a file's URL, but not from a listing's prefix.
        rest = "/".join(part for part in rest.split("/") if part != ".")
    return start + rest.rstrip("/")


def store_url(value: object) -> str:
    """Validate and return the URL of the server that has a bucket. It must not contain credentials."""
    expected = "a URL such as https://s3.example.com"
    text = require_string(value, expected)
    try:
        url = urlsplit(text)
        is_valid = url.scheme in {"http", "https"} and url.hostname and url.port != 0 and text.isprintable()
    except ValueError:
        is_valid = False
    if not is_valid or " " in text:
        raise InvalidValue(expected)
    if "@" in url.netloc or url.query:
        raise InvalidValue(expected, _CREDENTIALS_REMEDY)
    return text.rstrip("/")


def recipients(value: object) -> tuple[str, ...]:
    """Validate a list of public keys for encrypting backups. An SSH key may contain spaces and any comment."""
    return validate_items(_validate_recipient, value, _RECIPIENTS, start="age1[0-9a-z]{58}|ssh-[a-z0-9]+ AAAA")


def identity(value: object) -> str:
    """Validate the path of the private key that decrypts backups. A key in place of its path is refused."""
    expected = "the path of a file with a private key"
    if _is_private_key(require_string(value, expected)):
        raise InvalidValue(expected, "write the key into a file with mode 0600, and set its path")
    return controller_path(value)


def _validate_recipient(value: object) -> str:
    text = require_string(value, _RECIPIENTS).strip()
    if _is_private_key(text):
        raise InvalidValue(_RECIPIENTS, "that is a private key: age-keygen -y or ssh-keygen -y prints its public key")
    return require_match(_RECIPIENT, text, _RECIPIENTS)[0]


def _is_private_key(text: str) -> bool:
    return "AGE-SECRET-KEY-" in text.upper() or "PRIVATE KEY-----" in text
