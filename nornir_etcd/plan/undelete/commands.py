"""Writes the `undelete` commands that a report recommends."""

import shlex
from collections.abc import Sequence

from nornir_etcd.model.objects import ObjectId


def undelete_command(names: Sequence[ObjectId], *options: str) -> str:
    """Return the shell-quoted `nornir-etcd undelete` command for objects of one namespace, between backticks."""
    namespace = ["-n", names[0].namespace] if names[0].namespace else []
    return f"`{shlex.join(['nornir-etcd', 'undelete', *map(str, names), *namespace, *options])}`"
