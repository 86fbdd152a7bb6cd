"""What a member's expected text takes from the hosts instead of the template."""

from collections.abc import Iterable

from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.model.in_place import kept
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_texts import in_expected_form, joining


def text_without_template(
    member: MemberState, members: Iterable[MemberState], first_start: FirstStart | None
) -> str | None:
    """Return the expected text of a member that others have built; None if it is rendered from the template.

    Args:
        member: the member, with the known state of its host.
        members: the other members, with the known state of their hosts. In a cluster that others built, the text of a
            new member is made after theirs.
        first_start: values for a first start that is still to come.

    Raises:
        Uneditable: the text cannot be edited.
    """
    if not member.form.can_start:
        return ""
    if not member.paths.foreign:
        return None
    if member.definition is not None:
        return kept(member)
    return None if member.is_moving else joining(member, members, first_start)


def adapted_to_host(rendered: str, member: MemberState) -> str:
    """Return a rendered text with what the host keeps: its drop-ins, or the flags of a member that changes its form.

    Raises:
        Uneditable: the text cannot be edited.
    """
    if member.paths.foreign and member.is_moving:
        return kept(in_expected_form(member, rendered))
    return (
        require_changeable(member.form).with_additions(rendered, member.definition) if member.definition else rendered
    )
