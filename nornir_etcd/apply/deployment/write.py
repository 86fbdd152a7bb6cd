"""Writes a member's expected manifest or unit, or rolls the member back to its previous definition."""

import time

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.await_member import await_member, not_started_error
from nornir_etcd.apply.deployment.render import render_definition
from nornir_etcd.apply.deployment.take_out import next_manifest_path, restart_taken_out
from nornir_etcd.apply.installed import certificates_for
from nornir_etcd.apply.task_host import control_member, member_state, poll_until_ok, refuse_read_only, write_to_host
from nornir_etcd.deployment.modes import ChangeableMode
from nornir_etcd.etcd_client.route import reset_connection
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model import definition as definitions
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_definitions import with_first_start
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import DIRECTORY_MODE, MANIFEST_MODE, Layout
from nornir_etcd.model.state import is_healthy
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.push import MakeDirectory, PushItem, RewriteFile, WriteFile
from nornir_etcd.unknown import Unknown
from nornir_etcd.workspace import templates, workspace_folder

IMAGE_POLL_SECONDS = 1.0
"""Pause between checks of a container that the kubelet is about to replace, which takes 7 to 17 s (kubelet 1.36)."""


def write_manifest(  # noqa: PLR0913 - all but two are optional
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    first_start: definitions.FirstStart | None = None,
    planned: str | None = None,
    take_out: bool = False,
    dry_run: bool | None = None,
) -> Result:
    """Write the host's static Pod manifest if it differs. The kubelet then starts or restarts the member.

    For a service, this writes the unit and restarts the service, even if an interrupted run has only written it.

    Flags of a completed first start stay unchanged. Replaced manifests are kept in the parent folder, readable by root
    only: the last one that the member ran with as `etcd.yaml.former`, for a rollback, and others with a timestamp after
    that name.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; read again if not given.
        first_start: flags for a first start that is still to come; if None, those of a new cluster.
        planned: the manifest or unit that a plan has shown. If None, it is rendered now.
        take_out: move the current manifest away until its Pod has stopped: see `plan.deployment.restart_method`.
        dry_run: overrides Nornir's setting.

    Returns:
        changed and the unified diff, if the manifest differs. If a service is only started, there is no diff.

    Raises:
        StepFailed: etcd is a plain process, which has no manifest.
        InventoryError: the manifest cannot be rendered.
        PkiError: the controller's folder cannot be read.
        RemoteError: the host could not be read or changed.
    """
    refuse_read_only(cluster.member(task.host.name))
    member = member_state(task, cluster, observation)
    paths = member.paths
    if planned is None:
        text = render_without_plan(task, member, cluster, observation, first_start)
    else:
        text = complete_definition(planned, member, cluster, first_start)
    diff = definitions.restart_diff(member.definition, text, paths.definition)
    changed = bool(diff) or member.awaits_start
    if changed and not task.is_dry_run(dry_run):
        if diff:
            folder = [MakeDirectory(path, DIRECTORY_MODE) for path in member.deploy_mode.folders]
            kept = [*_role_takeover_items(member), *_definition_copies(member, observation)]
            files = [_next_manifest_item(member, text)] if take_out else [*rewritten_files(member, text)]
            write_to_host(task, [*folder, *kept, *files])
            if take_out:
                restart_taken_out(task, member)
        _restart(task, member, text)
        reset_connection(task.host, member.address)
    return Result(task.host, changed=changed, diff=diff)


def _next_manifest_item(member: MemberState, text: str) -> PushItem:
    """Return the new manifest for `restart_taken_out`, with the mode and owner that `rewritten_files` would give it."""
    current_file = member.host.files[member.paths.definition]
    path = next_manifest_path(member.paths)
    if member.paths.foreign:
        return WriteFile(path, text.encode(), current_file.mode, owner=current_file.owner)
    return WriteFile(path, text.encode(), MANIFEST_MODE)


def rewritten_files(member: MemberState, text: str) -> list[RewriteFile]:
    """Return the files to write for a new definition: the changed files, followed by the manifest or unit itself.

    The last file is always written, because its modification time records the change. All files keep their modes and
    owners, except for the manifest or unit of a cluster that this program built.
    """
    paths = member.paths
    deploy_mode = member.deploy_mode
    *parts, last = deploy_mode.files(text)
    current_files = deploy_mode.files(member.definition) if member.definition else ()
    starting_file = RewriteFile(
        last.path,
        last.content.encode(),
        last.mode,
        keeps_access=paths.foreign,
        renews=True,
        watched=paths.manifests,
        staging=paths.kube_base_dir,
        kept=paths.cleared if paths.foreign else "",
    )
    changed = [RewriteFile(part.path, part.content.encode(), part.mode) for part in parts if part not in current_files]
    return [*changed, starting_file]


def _restart(task: Task, member: MemberState, text: str) -> None:
    """Restart a service with its new files. This does nothing for a static Pod, which the kubelet restarts."""
    if isinstance(member.deploy_mode, ChangeableMode) and (script := member.deploy_mode.restart(text)):
        control_member(task, member, script, "start etcd")


def complete_definition(
    planned: str, member: MemberState, cluster: Cluster, first_start: definitions.FirstStart | None = None
) -> str:
    """Return a planned definition with the values that planning could not know.

    These are the fingerprint of a new CA, and the member list for a first start.
    """
    if (placeholder := definitions.fingerprint(None)) in planned:
        planned = planned.replace(placeholder, definitions.fingerprint(store_of(cluster).read().trusted))
    return with_first_start(planned, member, first_start) if first_start and not member.has_data else planned


def render_without_plan(
    task: Task,
    member: MemberState,
    cluster: Cluster,
    observation: ClusterObservation | None,
    first_start: definitions.FirstStart | None,
) -> str:
    """Render the definition that a plan would contain, for a task that is called without a plan."""
    members = [MemberState.of(peer, observation.hosts[peer.name]) for peer in cluster.members] if observation else []
    return render_definition(
        task.nornir,
        member,
        cluster,
        templates=templates(workspace_folder(task.host.defaults.data)),
        trusted=certificates_for(member, cluster, observation).trusted,
        first_start=first_start,
        members=members,
    )


def _definition_copies(member: MemberState, observation: ClusterObservation | None) -> list[PushItem]:
    """Return the files that save copies of the current and the previous definition before a new one is written.

    If the member has not started with the current manifest, a rollback still uses the one before it.
    """
    paths = member.paths
    current = member.definition
    previous = member.previous_definition
    if current is None:
        return []
    has_run_current = (observation is None or is_healthy(observation.endpoints[member.name])) and not member.is_overdue
    for_rollback, unused = (current, previous) if has_run_current or not previous else (previous, current)
    # The copy is written even if it is unchanged, because its modification time shows which manifest replaced it.
    items: list[PushItem] = [WriteFile(paths.former, for_rollback.encode(), MANIFEST_MODE)]
    if unused and unused != for_rollback:
        items.insert(0, WriteFile(archived_definition_path(paths), unused.encode(), MANIFEST_MODE))
    return items


def archived_definition_path(paths: Layout) -> str:
    """Return a timestamped path at which to archive a definition that is not needed for a rollback."""
    return f"{paths.former}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}"


def _role_takeover_items(member: MemberState) -> list[PushItem]:
    """Return the items for taking over a member from the Ansible role: save its manifest, and make its data private."""
    if member.definition is None or not is_deployed_by_role(member):
        return []
    paths = member.paths
    items: list[PushItem] = [WriteFile(paths.roles_manifest, member.definition.encode(), MANIFEST_MODE)]
    data = member.host.files.get(paths.data)
    if data is not None and data.kind == "directory":  # A missing data directory is never created here.
        items.append(MakeDirectory(paths.data, DIRECTORY_MODE))
    return items


def roll_back_member(
    task: Task, cluster: Cluster, observation: ClusterObservation | None = None, *, dry_run: bool | None = None
) -> Result:
    """Restore the previous manifest, and wait until the member runs it and answers.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; read again if not given.
        dry_run: overrides Nornir's setting.

    Returns:
        changed and the unified diff.

    Raises:
        StepFailed: there is no previous manifest, or the member did not start with it either.
        RemoteError: the host could not be read or changed.
    """
    refuse_read_only(cluster.member(task.host.name))
    member = member_state(task, cluster, observation)
    paths = member.paths
    previous = member.previous_definition
    if previous is None or not definitions.image_of(previous):
        raise StepFailed(
            "nothing to roll back to",
            host=member.name,
            found=f"{paths.former} is missing or names no image",
            remedy=f"write {paths.definition} by hand; the data directory was not touched",
        )
    diff = definitions.restart_diff(member.definition, previous, paths.definition)
    if diff and not task.is_dry_run(dry_run):
        failed = WriteFile(archived_definition_path(paths), (member.definition or "").encode(), MANIFEST_MODE)
        write_to_host(task, [failed, *rewritten_files(member, previous)])
        _restart(task, member, previous)
        reset_connection(task.host, definitions.advertised_address(previous, member.address) or member.address)
        image = definitions.image_of(previous)
        seconds = member.settings.etcd_start_timeout
        if actual := poll_until_ok(lambda: _find_wrong_container(task, cluster, image), seconds, IMAGE_POLL_SECONDS):
            raise not_started_error(member, f"it should run {image}, but {actual}")
        task.run(task=await_member, cluster=cluster)
    return Result(task.host, changed=bool(diff), diff=diff)


def _find_wrong_container(task: Task, cluster: Cluster, image: str) -> str:
    """Describe what runs on the host instead of a new container with this image; empty if that container exists.

    A container is new if it is newer than the manifest. It may still belong to the previous manifest, whose container
    keeps crashing until the kubelet acts. But such a container does not answer, and the next check is whether the
    member answers.
    """
    member = member_state(task, cluster)
    host = member.host
    newest = member.host.container
    if member.has_definition and not isinstance(host.containers, Unknown) and not isinstance(host.images, Unknown):
        new = (container for container in host.containers if container.created_ns / 1e9 >= member.definition_mtime)
        if any(container.image_id == host.images.get(image) for container in new):
            return ""
    return "nothing runs" if newest is None else f"its last start was with {newest.image or newest.image_id}"
