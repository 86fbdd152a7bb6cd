"""Configures a host's API server to use the etcd cluster: certificate files, flags and endpoints."""

from collections.abc import Collection, Sequence

from nornir.core.task import Result, Task

from nornir_etcd.apply.apiserver.pod import ApiServerPod, read_pod, replace_manifest
from nornir_etcd.apply.installed import certificates_for, installed_key
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS, member_state, write_to_host
from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.deployment.modes.static_pod import TRUSTED_CA
from nornir_etcd.etcd.answers import MemberList
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model import apiserver
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation
from nornir_etcd.model.state import quorum_member_list
from nornir_etcd.observe.member import observe_endpoint
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.apiserver.certificates import apiserver_file_differences, client_files, obstacles
from nornir_etcd.plan.apiserver.endpoints import FLAG, manifest_with_endpoints, stale_client
from nornir_etcd.plan.apiserver.owners import endpoint_owners
from nornir_etcd.ssh.push import WriteFile
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call


def place_apiserver_files(
    task: Task, cluster: Cluster, observation: ClusterObservation | None = None, *, dry_run: bool | None = None
) -> Result:
    """Copy the API server's client certificate and key to the host if they differ. Nothing is restarted.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; read again if not given.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if something differed; the diff names it.

    Raises:
        PkiError: the controller's folder lacks a file.
        RemoteError: the host could not be read or changed.
    """
    member = member_state(task, cluster, observation)
    store = certificates_for(member, cluster, observation)
    certificate, key, _ = store.placeable(store.apiservers, member.name)
    pair = Pair(certificate, key, is_installed=key is None)
    differences = apiserver_file_differences(member.paths, pair, member.host)
    if differences and not task.is_dry_run(dry_run):
        files = [
            WriteFile(path, content or installed_key(task, member, path), mode)
            for path, content, mode in client_files(member.paths, pair)
            if path in differences
        ]
        write_to_host(task, files)
    diff = "".join(f"{path} {difference}\n" for path, difference in differences.items())
    return Result(task.host, changed=bool(differences), diff=diff)


def write_apiserver_manifest(
    task: Task, cluster: Cluster, *, trust: str | None = None, dry_run: bool | None = None
) -> Result:
    """Make the host's API server use etcd's CA and its own client certificate, and wait until it runs with them.

    Always reads the host again, because another tool made the manifest and may have changed it. If the API server does
    not start, see `replace_manifest`.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        trust: a fingerprint of the CAs in the host's trust bundle. If it changes, the API server restarts. Defaults to
            the SHA-256 of the bundle.
        dry_run: overrides Nornir's setting.

    Returns:
        changed and the unified diff, if the manifest differs. `result` is empty if the API server is ready, and
        otherwise explains why its readiness is unknown.

    Raises:
        StepFailed: the manifest cannot be edited, or the API server cannot start or did not start with it.
        RemoteError: the host could not be read or changed.
    """
    pod = read_pod(task, cluster)
    paths = pod.member.paths
    host = pod.member.host
    if trust is None:
        trust = host.files[paths.trusted_ca].sha256 if paths.trusted_ca in host.files else ""
    try:
        server = apiserver.parse_apiserver(pod.text)
        flags = {name: path for name, path in apiserver.expected_flags(paths).items() if server.files[name] != path}
        expected = edited_manifest(pod.text, flags=flags, annotations={TRUSTED_CA: trust})
        conflicts = obstacles(server, paths, host)
    except ValueError as error:
        raise _not_editable_error(pod, error, "--etcd-cafile, --etcd-certfile and --etcd-keyfile") from error
    return replace_manifest(pod, expected, "our files", conflicts, dry_run=task.is_dry_run(dry_run))


def replace_etcd_servers(  # noqa: PLR0913 - the arguments of every task, and three keywords
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    all_members: bool = False,
    members: Collection[str] | None = None,
    dry_run: bool | None = None,
) -> Result:
    """Make the host's API server use the members in the inventory, and wait until it runs with them.

    `nornir_etcd.plan.apiserver.endpoints` decides which endpoints stay. Always reads the host and the member list
    again. Otherwise works like `write_apiserver_manifest`.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: the state before the membership changed, which has the endpoints of members that have left.
        all_members: list all members even if there is only one endpoint now, as with `etcd_apiserver_endpoints: all`.
        members: the hosts whose members may be added to the endpoints; by default, all members in the inventory.
        dry_run: overrides Nornir's setting. In a dry run, members may still have to join.

    Returns:
        changed and the unified diff, if the endpoints differ. `result` is empty if the API server is ready, and
        otherwise explains why its readiness is unknown.

    Raises:
        StepFailed: a member in the inventory is not a live voter, the manifest cannot be edited, or the API server did
            not start with it.
        RemoteError: the host could not be read or changed.
    """
    pod = read_pod(task, cluster)
    is_dry_run = task.is_dry_run(dry_run)
    member = pod.member
    previous_list = quorum_member_list(observation) if observation else None
    # With `members`, the host's own member may be down or gone.
    member_list = previous_list if members and previous_list else _read_member_list(pod)
    if not is_dry_run:
        _require_voters([peer for peer in cluster.members if not members or peer.name in members], member, member_list)
    hosts = {**(observation.hosts if observation else {}), member.name: member.host}
    owners = endpoint_owners(cluster, (member_list, previous_list) if previous_list else (member_list,), hosts)
    try:
        servers = apiserver.parse_apiserver(pod.text).etcd_servers
        stale = stale_client(member, servers, owners, all_members=all_members, usable=members or None)
        expected = manifest_with_endpoints(pod.text, stale.expected) if stale else pod.text
    except ValueError as error:
        raise _not_editable_error(pod, error, f"--{FLAG}") from error
    if stale and not is_dry_run:
        _require_connections(pod, [peer for peer in cluster.members if peer.client_url in stale.missing])
    return replace_manifest(pod, expected, "these endpoints", [], dry_run=is_dry_run)


def _read_member_list(pod: ApiServerPod) -> MemberList:
    """Return the member list from the host's own member, confirmed by a quorum."""
    endpoint: EndpointObservation = observe_endpoint(pod.task, pod.cluster).result
    member_list = quorum_member_list(ClusterObservation(0.0, {}, {pod.member.name: endpoint}))
    if member_list is None:
        answers = (endpoint.blind, endpoint.status, endpoint.read_seconds, endpoint.members)
        reasons = (answer.reason for answer in answers if isinstance(answer, Unknown))
        cause = f"the member list cannot be read: {next(reasons, 'the member has no leader')}"
        raise _not_changed_error(pod.member, cause, "get this host's member running first; see `nornir-etcd verify`")
    return member_list


def _require_voters(peers: Sequence[Member], member: Member, member_list: MemberList) -> None:
    """Raise StepFailed unless each of these members is a voter.

    Any other endpoint may belong to another etcd cluster, or to a learner, which accepts no writes.
    """
    voters = {url for info in member_list.members if info.client_urls and not info.is_learner for url in info.peer_urls}
    if missing := [peer.name for peer in peers if peer.peer_url not in voters]:
        cause = f"the cluster has no voting member for {', '.join(missing)}"
        raise _not_changed_error(member, cause, "change the membership first; see `nornir-etcd members plan`")


def _require_connections(pod: ApiServerPod, peers: Sequence[Member]) -> None:
    """Raise StepFailed if the host cannot connect to the client port of each of these members.

    Otherwise the API server would become ready, but would fail as soon as the member on its own host stops.
    """
    calls = [shell_call("can_connect", peer.address, str(peer.client_port)) for peer in peers]
    script = "\n".join([load_scripts("apply/apiserver/connect.sh", seconds=pod.member.settings.etcd_timeout), *calls])
    deadline = PUSH_DEADLINE_SECONDS + len(peers) * pod.member.settings.etcd_timeout
    completed = run_script(
        pod.task.host, pod.task.nornir.config, script, deadline=deadline, purpose="connect to the members"
    )
    if unreachable := completed.stdout.decode(errors="replace").split():
        cause = f"the host cannot connect to {', '.join(unreachable)}"
        remedy = "open the firewall between the hosts for this port"
        raise _not_changed_error(pod.member, cause, remedy)


def _not_changed_error(member: Member, cause: str, remedy: str) -> StepFailed:
    problem = f"the API server's --{FLAG} was not changed"
    return StepFailed(problem, host=member.name, found=cause, remedy=remedy)


def _not_editable_error(pod: ApiServerPod, error: ValueError, flags: str) -> StepFailed:
    problem = f"{pod.member.paths.apiserver_manifest} cannot be edited"
    remedy = f"set {flags} in it by hand"
    return StepFailed(problem, host=pod.member.name, found=str(error), remedy=remedy)
