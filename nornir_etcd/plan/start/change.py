"""Describes a member before and after a change, for the rules that ask whether the cluster would still serve."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.flags import MANAGED_FLAGS
from nornir_etcd.model.in_place import FLAGS

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.pki.leaf import LeafRequest

_VARIABLES = {flag: variable for variable, flag in FLAGS.items()}


class MemberChange(NamedTuple):
    """How a member will run, and how it runs now.

    Attributes:
        member: the member.
        flags: the flags with which it will run.
        former: the flags with which it runs, or last ran. A new member has those of another member. Empty if unknown.
        definition: the manifest or unit that is written for it; empty if its files stay as they are.
        database_bytes: the size of the database that it will have; 0 if that is unknown.
        keeps_database: whether that is the cluster's present database. `restore` judges the size of a backup.
        certificate: the certificate that is issued for it; None if it keeps its names and its key type.
        is_rolling: whether it has to work with members that have not changed yet.
    """

    member: MemberState
    flags: Mapping[str, str]
    former: Mapping[str, str]
    definition: str = ""
    database_bytes: int = 0
    keeps_database: bool = True
    certificate: LeafRequest | None = None
    is_rolling: bool = True

    def changes(self, flag: str) -> bool:
        """Whether a flag gets another value."""
        return self.flags.get(flag) != self.former.get(flag)

    def place_of(self, flag: str) -> str:
        """Return the variable or the file from which a flag's next value comes."""
        member = self.member
        settings = member.settings
        variable = _VARIABLES.get(flag, "")
        value = self.flags.get(flag)
        if not self.definition:
            return _file_with(flag, member)
        if flag in settings.etcd_extra_args:
            return "etcd_extra_args"
        # In an adopted cluster, a variable overrides whatever the member's files have.
        if variable and (member.paths.foreign or value == str(getattr(settings, variable))):
            return variable
        if value is None and flag not in MANAGED_FLAGS:
            return "etcd_extra_args"
        if member.paths.foreign and not member.is_moving:
            return _file_with(flag, member)
        return f"the template of the {member.deploy_mode.noun}"

    def how_to_set(self, flag: str, value: object) -> str:
        """Return the advice to give a flag a value, in the place from which the flag comes."""
        place = self.place_of(flag)
        return f"set {place} to {value}" if place in FLAGS else f"set {flag} to {value} in {place}"

    def how_to_keep(self, flag: str) -> str:
        """Return the advice to leave a flag as it is now."""
        if flag in self.former:
            return self.how_to_set(flag, self.former[flag])
        return f"remove {flag} from {self.place_of(flag)}"


def _file_with(flag: str, member: MemberState) -> str:
    """Return the file on a member's host that sets a flag, which may be a variable there, or that could set it."""
    if config := member.flag("config-file"):
        return config
    parts = member.deploy_mode.parts(member.definition, member.paths.definition) if member.definition else {}
    setting = rf"(?im)^[^#\n]*{flag.replace('-', '[-_]')}"
    paths = (path for path, content in parts.items() if re.search(setting, content))
    return next(paths, member.paths.definition or "what starts etcd")
