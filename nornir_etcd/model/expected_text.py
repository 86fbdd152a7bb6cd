"""Decides how much of a member's expected definition comes from the files on the hosts instead of the template."""

from collections.abc import Iterable

from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.model.in_place import kept
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_texts import in_expected_form, joining


def text_without_template(
    member: MemberState, members: Iterable[MemberState], first_start: FirstStart | None
) -> str | None:
    """Return a member's expected definition in an adopted cluster; None if the template has to be rendered.

    A member in a read-only deploy mode has no definition, so the result is empty.

    Args:
        member: the member, with the known state of its host.
        members: the other members, with the known state of their hosts. A new member's definition is copied from
            theirs.
        first_start: values for a first start that is still to come.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    if not member.form.can_start:
        return ""
    if not member.paths.foreign:
        return None
    if member.definition is not None:
        return kept(member)
    return None if member.is_moving else joining(member, members, first_start)


def adapted_to_host(rendered: str, member: MemberState) -> str:
    """Return a rendered definition plus what must survive on the host: drop-ins, or the flags of a moving member.

    Raises:
        Uneditable: the definition cannot be edited.
    """
    if member.paths.foreign and member.is_moving:
        return kept(in_expected_form(member, rendered))
    if not member.definition:
        return rendered
    return require_changeable(member.form).with_additions(rendered, member.definition)
