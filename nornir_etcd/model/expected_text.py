"""The text with which a member is expected to run: the manifest of its static Pod, or its unit. Pure: no I/O."""

from collections.abc import Iterable, Mapping

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.in_place import kept
from nornir_etcd.model.manifest import FirstStart, render
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_texts import in_expected_form, joining


def expected_text(  # noqa: PLR0913 - the member, and all that its text depends on
    member: MemberState,
    cluster: Cluster,
    *,
    templates: Mapping[str, str],
    trusted: bytes | None,
    first_start: FirstStart | None = None,
    members: Iterable[MemberState] = (),
) -> str:
    """Return the text with which a member is expected to run. The same input always gives the same bytes.

    What others have built keeps its text, except for what the inventory sets.

    Args:
        member: the member, with the known state of its host.
        cluster: its cluster.
        templates: the text of each form's template (`workspace.templates`).
        trusted: PEM of the CAs that the member trusts, as stored on its host; None if there is none yet.
        first_start: values for a first start that is still to come; if None, those of a new cluster.
        members: the other members, with the known state of their hosts. In a cluster that others built, the text of a
            new member is made after theirs.

    Raises:
        InventoryError: the template is invalid, or lacks a safeguard.
        Uneditable: others have written the text, and it cannot be edited.
    """
    form = member.form
    foreign = member.paths.foreign
    if not form.can_start:
        return ""
    if foreign and member.manifest is not None:
        return kept(member)
    if foreign and not member.is_moving and (text := joining(member, members, first_start)) is not None:
        return text
    start = member.kept_first_start or first_start
    text = render(member, cluster, template=templates[form.template], trusted=trusted, first_start=start)
    if foreign and member.is_moving:
        return kept(in_expected_form(member, text))
    return form.with_additions(text, member.manifest) if member.manifest else text
