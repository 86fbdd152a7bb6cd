"""Validates the variables of backups. Each function returns a normalized value, or raises Unwanted."""

import re
from urllib.parse import urlsplit

from nornir_etcd.settings.problems import Unwanted
from nornir_etcd.settings.values import checked_items, controller_path, matched, string

S3 = "s3://"
# Bucket names: https://docs.aws.amazon.com/AmazonS3/latest/userguide/bucketnamingrules.html
_S3 = r"s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[A-Za-z0-9._-]+)*/?"
# https://github.com/C2SP/C2SP/blob/main/age.md and the two types of SSH keys that age accepts.
_RECIPIENTS = "public keys: age1..., ssh-ed25519 ... or ssh-rsa ..."
_RECIPIENT = r"age1[0-9a-z]{58}|ssh-(ed25519|rsa) [A-Za-z0-9+/]{60,2000}={0,2}( .*)?"


def backup_location(value: object) -> str:
    """Return where backups are stored: a folder on the controller, or s3://BUCKET/PREFIX."""
    expected = "a folder on the controller, or s3://BUCKET/PREFIX"
    text = string(value, expected)
    if "://" not in text:
        return controller_path(text)
    if not re.fullmatch(_S3, text) or ".." in text:
        raise Unwanted(expected, "set etcd_backup_endpoint for a store that is not Amazon's" if S3 not in text else "")
    return text.rstrip("/")


def store_url(value: object) -> str:
    """Return the URL of an S3 store. Credentials do not belong into it."""
    expected = "a URL such as https://s3.example.com"
    text = string(value, expected)
    try:
        url = urlsplit(text)
        is_valid = url.scheme in {"http", "https"} and url.hostname and url.port != 0 and text.isprintable()
    except ValueError:
        is_valid = False
    if not is_valid or " " in text:
        raise Unwanted(expected)
    if "@" in url.netloc:
        raise Unwanted(expected, "pass credentials as boto3 reads them, for example in AWS_ACCESS_KEY_ID")
    return text.rstrip("/")


def recipients(value: object) -> tuple[str, ...]:
    """Return public keys from a list, a JSON list in a string, or a single key."""
    return checked_items(_recipient, value, _RECIPIENTS)


def identity(value: object) -> str:
    """Return the path of the file with a private key. The key itself does not belong into a variable."""
    expected = "the path of a file with a private key"
    if _is_private(string(value, expected)):
        raise Unwanted(expected, "write the key into a file with mode 0600, and set its path")
    return controller_path(value)


def _recipient(value: object) -> str:
    text = string(value, _RECIPIENTS).strip()
    if _is_private(text):
        raise Unwanted(_RECIPIENTS, "that is a private key: age-keygen -y or ssh-keygen -y prints its public key")
    return matched(_RECIPIENT, text, _RECIPIENTS)[0]


def _is_private(text: str) -> bool:
    return "AGE-SECRET-KEY-" in text.upper() or "PRIVATE KEY-----" in text
