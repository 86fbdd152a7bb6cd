"""Validates the variables of backups. Each function returns a normalized value, or raises InvalidValue."""

import re
from urllib.parse import unquote, urlsplit

from nornir_etcd.settings.problems import InvalidValue
from nornir_etcd.settings.values import controller_path, require_match, require_string, validate_items
from nornir_etcd.util.foreign_paths import LOCAL_FOLDER_REMEDY, is_remote

S3 = "s3://"
# Bucket names: https://docs.aws.amazon.com/AmazonS3/latest/userguide/bucketnamingrules.html
_S3 = r"s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[A-Za-z0-9._-]+)*/?"
_SCHEMES_TO_MOUNT = ("nfs", "smb", "cifs", "ssh", "sftp", "scp", "rsync", "ftp", "file")
_MOUNT_REMEDY = "mount a folder of another machine, and set the path of the mount"
# These are age's own keys (https://github.com/C2SP/C2SP/blob/main/age.md), and the two types of SSH keys that age
# accepts.
_RECIPIENTS = "public keys: age1..., ssh-ed25519 ... or ssh-rsa ..."
_RECIPIENT = r"age1[0-9a-z]{58}|ssh-(ed25519|rsa) [A-Za-z0-9+/]{60,2000}={0,2}( .*)?"


def backup_location(value: object) -> str:
    """Validate and normalise the location of backups: a folder on the controller, or s3://BUCKET/PREFIX."""
    expected = "a folder on the controller, or s3://BUCKET/PREFIX"
    text = require_string(value, expected)
    scheme, _, after_scheme = text.partition(":")
    if scheme.lower() == "file" and (folder := re.fullmatch(r"(?://(?:localhost)?)?(/[^/].*)", after_scheme)):
        return controller_path(unquote(folder[1]))
    if scheme.lower() in {"s3", "s3a"} and after_scheme:
        url = f"s3:{after_scheme}"
        if not re.fullmatch(_S3, url) or ".." in url:
            raise InvalidValue(expected, "" if after_scheme.startswith("//") else f"write {S3} with two slashes")
        return url.rstrip("/")
    if after_scheme.startswith("//") and scheme.lower() not in _SCHEMES_TO_MOUNT:
        raise InvalidValue(expected, "set etcd_backup_endpoint for a store that is not Amazon's")
    if text.startswith("//"):
        raise InvalidValue(expected, f"{_MOUNT_REMEDY}; for a local folder, write one slash")
    if is_remote(text):
        raise InvalidValue(expected, f"{_MOUNT_REMEDY}; {LOCAL_FOLDER_REMEDY}")
    return controller_path(text)


def store_url(value: object) -> str:
    """Validate and return the URL of an S3 store, which must not contain credentials."""
    expected = "a URL such as https://s3.example.com"
    text = require_string(value, expected)
    try:
        url = urlsplit(text)
        is_valid = url.scheme in {"http", "https"} and url.hostname and url.port != 0 and text.isprintable()
    except ValueError:
        is_valid = False
    if not is_valid or " " in text:
        raise InvalidValue(expected)
    if "@" in url.netloc:
        raise InvalidValue(expected, "pass credentials as boto3 reads them, for example in AWS_ACCESS_KEY_ID")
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
