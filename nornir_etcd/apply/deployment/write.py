"""A member's manifest or unit: writes the expected one, or restores the previous one."""

import time

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.await_member import await_member, not_started
from nornir_etcd.apply.deployment.render import expected_text
from nornir_etcd.apply.deployment.take_out import next_manifest, restart_taken_out
from nornir_etcd.apply.task_host import member_state, remaining_problem, write_to_host
from nornir_etcd.deployment.modes import ChangeableMode
from nornir_etcd.earlier_names import accepts_earlier_keywords
from nornir_etcd.etcd_client.route import ask_again
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model import definition as definitions
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_texts import started_text
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import DIRECTORY_MODE, MANIFEST_MODE, Layout
from nornir_etcd.model.state import is_healthy
from nornir_etcd.plan.deployment.ansible_role import is_roles
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.push import Item, MakeDirectory, RewriteFile, WriteFile
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Unknown
from nornir_etcd.workspace import templates, workspace_folder

RESTART_DEADLINE = 60.0
"""Seconds to install etcd's programs and to ask systemd for a restart, which it does by itself then."""
IMAGE_PAUSE = 1.0
"""Seconds between checks of a container that the kubelet is about to replace, which takes 7 to 17 s (1.36)."""


@accepts_earlier_keywords
def write_manifest(  # noqa: PLR0913 - those of earlier releases, and the planned text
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

    For a service, this writes the unit and restarts the service, also if an interrupted run has only written it.

    Flags of a completed first start stay unchanged. Replaced manifests are kept in the parent folder, readable by root
    only: the last one that the member ran with as `etcd.yaml.former`, for a rollback, and others with a timestamp after
    that name.

    This task does not check whether the member may be stopped: `deploy` checks that before each restart.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; read again if not given.
        first_start: flags for a first start that is still to come; if None, those of a new cluster.
        planned: the text that a plan has shown. If None, it is rendered now.
        take_out: take the present manifest out until its Pod has gone: see `plan.deployment.restart_method`.
        dry_run: overrides Nornir's setting.

    Returns:
        changed and the unified diff, if the manifest differs. If a service is only started, there is no diff.

    Raises:
        InventoryError: the manifest cannot be rendered.
        PkiError: the controller's folder cannot be read.
        RemoteError: the host could not be read or changed.
    """
    member = member_state(task, cluster, observation)
    paths = member.paths
    if planned is None:
        text = _expected_text(task, member, cluster, observation, first_start)
    else:
        text = completed(planned, member, cluster, first_start)
    diff = definitions.restart_diff(member.definition, text, paths.definition)
    changed = bool(diff) or member.awaits_start
    if changed and not task.is_dry_run(dry_run):
        if diff:
            folder = [MakeDirectory(path, DIRECTORY_MODE) for path in member.form.folders]
            kept = [*_role_files(member), *_kept_definitions(member, observation)]
            files = [_next_manifest(member, text)] if take_out else [*rewritten_files(member, text)]
            write_to_host(task, [*folder, *kept, *files])
            if take_out:
                restart_taken_out(task, member)
        _restart(task, member, text)
        ask_again(task.host, member.address)
    return Result(task.host, changed=changed, diff=diff)


def _next_manifest(member: MemberState, text: str) -> Item:
    """Return the file that a restart puts in place of the manifest, with the access that `rewritten_files` gives."""
    present = member.host.files[member.paths.definition]
    path = next_manifest(member.paths)
    if member.paths.foreign:
        return WriteFile(path, text.encode(), present.mode, owner=present.owner)
    return WriteFile(path, text.encode(), MANIFEST_MODE)


def rewritten_files(member: MemberState, text: str) -> list[RewriteFile]:
    """Return the files of a member's text that differ, and last the one that starts etcd. Its time shows the change.

    They keep their modes and owners, except for the one that starts etcd in a cluster that this program has built.
    """
    paths = member.paths
    form = member.form
    *parts, last = form.files(text)
    present = form.files(member.definition) if member.definition else ()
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
    changed = [RewriteFile(part.path, part.content.encode(), part.mode) for part in parts if part not in present]
    return [*changed, starting_file]


def _restart(task: Task, member: MemberState, text: str) -> None:
    """Restart the member with its new files, unless its host does it by itself."""
    if isinstance(member.form, ChangeableMode) and (script := member.form.restart(text)):
        run_script(task.host, task.nornir.config, script, deadline=RESTART_DEADLINE, purpose="start etcd")


def completed(
    planned: str, member: MemberState, cluster: Cluster, first_start: definitions.FirstStart | None = None
) -> str:
    """Return a planned text with what is only known when its step runs: a new CA, and the members of a first start."""
    if (placeholder := definitions.fingerprint(None)) in planned:
        planned = planned.replace(placeholder, definitions.fingerprint(store_of(cluster).read().trusted))
    return started_text(planned, member, first_start) if first_start and not member.has_data else planned


def _expected_text(
    task: Task,
    member: MemberState,
    cluster: Cluster,
    observation: ClusterObservation | None,
    first_start: definitions.FirstStart | None,
) -> str:
    """Return the text that a plan would show, for a task that is called without one."""
    members = [MemberState.of(peer, observation.hosts[peer.name]) for peer in cluster.members] if observation else []
    return expected_text(
        task.nornir,
        member,
        cluster,
        templates=templates(workspace_folder(task.host.defaults.data)),
        trusted=store_of(cluster).read().trusted,
        first_start=first_start,
        members=members,
    )


def _kept_definitions(member: MemberState, observation: ClusterObservation | None) -> list[Item]:
    """Return the files that keep the replaced manifests.

    If the member has not started with the current manifest, a rollback still uses the one before it.
    """
    paths = member.paths
    present = member.definition
    former = member.former_definition
    if present is None:
        return []
    is_proven = (observation is None or is_healthy(observation.endpoints[member.name])) and not member.is_overdue
    for_rollback, unused = (present, former) if is_proven or not former else (former, present)
    # Write it again: its time shows which manifest replaced it.
    items: list[Item] = [WriteFile(paths.former, for_rollback.encode(), MANIFEST_MODE)]
    if unused and unused != for_rollback:
        items.insert(0, WriteFile(path_aside(paths), unused.encode(), MANIFEST_MODE))
    return items


def path_aside(paths: Layout) -> str:
    """Return the path for a manifest that a rollback does not use."""
    return f"{paths.former}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}"


def _role_files(member: MemberState) -> list[Item]:
    """Return what else a member made by the Ansible role needs: keep its manifest, hide its data from other users."""
    if member.definition is None or not is_roles(member):
        return []
    paths = member.paths
    items: list[Item] = [WriteFile(paths.roles_manifest, member.definition.encode(), MANIFEST_MODE)]
    data = member.host.files.get(paths.data)
    if data is not None and data.kind == "directory":  # a missing one is never created here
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
    member = member_state(task, cluster, observation)
    paths = member.paths
    former = member.former_definition
    if former is None or not definitions.image_of(former):
        raise StepFailed(
            "nothing to roll back to",
            host=member.name,
            found=f"{paths.former} is missing or names no image",
            remedy=f"write {paths.definition} by hand; the data directory was not touched",
        )
    diff = definitions.restart_diff(member.definition, former, paths.definition)
    if diff and not task.is_dry_run(dry_run):
        failed = WriteFile(path_aside(paths), (member.definition or "").encode(), MANIFEST_MODE)
        write_to_host(task, [failed, *rewritten_files(member, former)])
        _restart(task, member, former)
        ask_again(task.host, definitions.advertised_address(former, member.address) or member.address)
        image = definitions.image_of(former)
        seconds = member.settings.etcd_start_timeout
        if actual := remaining_problem(lambda: _other_container(task, cluster, image), seconds, IMAGE_PAUSE):
            raise not_started(member, f"it should run {image}, but {actual}")
        task.run(task=await_member, cluster=cluster)
    return Result(task.host, changed=bool(diff), diff=diff)


def _other_container(task: Task, cluster: Cluster, image: str) -> str:
    """Return which container runs instead of a new one with this image; empty if the new one runs.

    A container is new if it is newer than the manifest. It may still belong to the previous manifest, whose container
    keeps crashing until the kubelet acts. But such a container does not answer, and the next check is whether the
    member answers.
    """
    member = member_state(task, cluster)
    host = member.host
    newest = member.host.container
    if member.has_definition and not isinstance(host.containers, Unknown) and not isinstance(host.images, Unknown):
        new = (container for container in host.containers if container.created_ns / 1e9 >= member.written)
        if any(container.image_id == host.images.get(image) for container in new):
            return ""
    return "nothing runs" if newest is None else f"its last start was with {newest.image or newest.image_id}"
