"""Recognises a path that is meant for another machine."""

import re

LOCAL_FOLDER_REMEDY = "for a local folder of this name, put ./ in front"


def is_remote(path: str) -> bool:
    """Return whether a path has a colon before its first slash (scp, NFS, URLs), or begins like a Windows share.

    Taken literally, such a path would be a local folder with a strange name.
    """
    return bool(re.match(r"[^/]*:|\\\\", path))
