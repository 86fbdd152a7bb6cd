"""The texts with which members are expected to run: the manifests of their static Pods, or their units."""

from collections.abc import Iterable, Mapping

from nornir.core import Nornir

from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.model.expected_text import adapted_to_host, text_without_template
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.uneditable import Uneditable
from nornir_etcd.pki.store_content import StoreContent


def definitions_of(  # noqa: PLR0913 - the cluster, and all that its texts depend on
    nr: Nornir,
    cluster: Cluster,
    templates: Mapping[str, str],
    content: StoreContent,
    observation: ClusterObservation,
    *,
    trusting_hosts: bool = False,
) -> tuple[dict[str, str], dict[str, Fault]]:
    """Return the expected manifest of every member, and why some cannot be written, each by host.

    These keep their present text. Values for a completed first start stay unchanged.

    Args:
        nr: has the hosts of the cluster.
        cluster: the expected cluster.
        templates: the text of each form's template (`workspace.templates`).
        content: contains the CAs that members trust.
        observation: the hosts' known state.
        trusting_hosts: if the controller has no CA, for example because it only verifies, use the CA on each host.

    Raises:
        InventoryError: a template is invalid, or lacks a safeguard.
    """
    members = [MemberState.of(member, observation.hosts[member.name]) for member in cluster.members]
    definitions = {}
    uneditable = {}
    for member in members:
        ca = member.host.texts.get(member.paths.trusted_ca, "") if trusting_hosts else ""
        trusted = content.trusted or ca.encode() or None
        try:
            text = expected_text(nr, member, cluster, templates=templates, trusted=trusted, members=members)
        except Uneditable as error:
            text = member.definition or ""
            uneditable[member.name] = error.fault
        definitions[member.name] = text
    return definitions, uneditable


def expected_text(  # noqa: PLR0913 - the member, and all that its text depends on
    nr: Nornir,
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
        nr: has the member's host.
        member: the member, with the known state of its host.
        cluster: its cluster.
        templates: the text of each form's template (`workspace.templates`).
        trusted: PEM of the CAs that the member trusts, as stored on its host; None if there is none yet.
        first_start: values for a first start that is still to come; if None, those of a new cluster.
        members: see `text_without_template`.

    Raises:
        InventoryError: the template is invalid, or lacks a safeguard.
        Uneditable: others have written the text, and it cannot be edited.
    """
    text = text_without_template(member, members, first_start)
    if text is not None:
        return text
    from nornir_etcd.apply.deployment.template import render  # noqa: PLC0415 - `verify --no-ssh` renders nothing

    template = templates[require_changeable(member.form).template]
    start = member.kept_first_start or first_start
    rendered = render(nr, member, cluster, template=template, trusted=trusted, first_start=start)
    return adapted_to_host(rendered, member)
