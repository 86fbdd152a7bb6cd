"""How etcd is started on a host: one module for each form of deployment, all with the same interface. Pure: no I/O.

Each form has one text: the manifest of the static Pod, or the service's unit with all that belongs to it. The functions
of `nornir_etcd.model.manifest` read both.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from nornir_etcd.forms.base import Form
from nornir_etcd.forms.foreign import in_expected_form, joining
from nornir_etcd.forms.in_place import kept
from nornir_etcd.forms.static_pod import StaticPod
from nornir_etcd.forms.systemd import Service
from nornir_etcd.model import unit
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.manifest import FirstStart

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState

__all__ = ["Form", "expected_text", "form_of"]


def form_of(member: Member) -> Form:
    """Return the expected form of a member."""
    return StaticPod() if member.settings.etcd_deploy_mode == "manifest" else Service()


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
    """
    form, foreign = form_of(member), member.paths.foreign
    if foreign and member.manifest is not None:
        return kept(member, form)
    if foreign and not member.is_moving and (text := joining(member, members, form, first_start)) is not None:
        return text
    start = member.kept_first_start or first_start
    text = form.rendered(member, cluster, template=templates[form.template], trusted=trusted, first_start=start)
    if foreign and member.is_moving:
        return kept(in_expected_form(member, form, text), form)
    return unit.with_drop_ins(text, member.manifest) if unit.is_unit(text) and member.manifest else text
