"""Renders the definitions that members are expected to run with: static Pod manifests or systemd units."""

from collections.abc import Iterable, Mapping

from nornir.core import Nornir

from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_definitions import adapt_to_host, definition_without_template
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.uneditable import Uneditable
from nornir_etcd.pki.store_content import StoreContent


def render_definitions(
    nr: Nornir,
    cluster: Cluster,
    templates: Mapping[str, str],
    store: StoreContent,
    observation: ClusterObservation,
) -> tuple[dict[str, str], dict[str, Fault]]:
    """Return two dictionaries by host: the expected definitions, and the faults that make a definition uneditable.

    An uneditable definition is returned as it is. The --initial-* flags of a member that has started stay unchanged.

    Args:
        nr: Nornir with the hosts of the cluster.
        cluster: the expected cluster.
        templates: the text of each deploy mode's template (`workspace.templates`).
        store: the controller's certificates, including the CAs that members trust.
        observation: the hosts' known state.

    Raises:
        InventoryError: a template is invalid, or lacks a safeguard.
    """
    members = [MemberState.of(member, observation.hosts[member.name]) for member in cluster.members]
    definitions = {}
    uneditable = {}
    for member in members:
        try:
            definition = render_definition(
                nr, member, cluster, templates=templates, trusted=store.trusted, members=members
            )
        except Uneditable as error:
            definition = member.definition or ""
            uneditable[member.name] = error.fault
        definitions[member.name] = definition
    return definitions, uneditable


def render_definition(  # noqa: PLR0913 - the member, and all that its definition depends on
    nr: Nornir,
    member: MemberState,
    cluster: Cluster,
    *,
    templates: Mapping[str, str],
    trusted: bytes | None,
    first_start: FirstStart | None = None,
    members: Iterable[MemberState] = (),
) -> str:
    """Return the manifest or unit that a member is expected to run with. The same input gives the same bytes.

    A definition that another tool wrote stays unchanged, except for what the inventory sets.

    Args:
        nr: Nornir with the member's host.
        member: the member, with the known state of its host.
        cluster: its cluster.
        templates: the text of each deploy mode's template (`workspace.templates`).
        trusted: PEM of the CAs that the member trusts, as stored on its host; None if there is none yet.
        first_start: values for a first start that is still to come; if None, those of a new cluster.
        members: all members of the cluster; see `definition_without_template`.

    Raises:
        InventoryError: the template is invalid, or lacks a safeguard.
        Uneditable: another tool wrote the definition, and it cannot be edited.
    """
    definition = definition_without_template(member, members, first_start)
    if definition is not None:
        return definition
    from nornir_etcd.apply.deployment.template import render  # noqa: PLC0415 - Jinja2 is slow to import

    template = templates[require_changeable(member.deploy_mode).template]
    start = member.kept_first_start or first_start
    rendered = render(nr, member, cluster, template=template, trusted=trusted, first_start=start)
    return adapt_to_host(rendered, member)
