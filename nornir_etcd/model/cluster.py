"""A cluster: the hosts with the same deploy_name, their URLs, and quorum arithmetic."""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import starmap

from nornir_etcd.deployment.modes import DEPLOY_MODES, DeployMode, deploy_mode_of
from nornir_etcd.etcd.transport import MODES_WITH_CERT_FILES, Port, Tls, scheme_of
from nornir_etcd.etcd.urls import CLIENT_PORT, PEER_PORT, url_host
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings import HostVariables, Settings
from nornir_etcd.settings.addresses import initial_cluster_entries, is_loopback
from nornir_etcd.settings.layers import DEFAULTS
from nornir_etcd.settings.load import HostSettings, check_hosts, load_settings
from nornir_etcd.settings.problems import VariableProblem, problem_lines, short_repr, shown_name

MAX_MEMBERS = 7
"""The maximum size of a cluster. More members make writes slower without benefit (https://etcd.io/docs/v3.5/faq/, "What
is maximum cluster size").
"""

CLUSTER_WIDE_VARIABLES = (
    "etcd_preset",
    "etcd_version",
    "etcd_initial_cluster",
    "etcd_initial_cluster_token",
    "etcd_quota_backend_bytes",
    "etcd_heartbeat_interval",
    "etcd_election_timeout",
    "etcd_health_timeout",
    "etcd_key_type",
    "etcd_ca",
    "etcd_ca_days",
    "etcd_cert_days",
    "etcd_renew_days",
    "generate_certs_dir",
    "cert_signer",
    "cfssl_version",
    "cfssl_dir",
    "etcd_ca_passphrase_env",
    "etcd_ca_passphrase_file",
    "etcd_shared_ca_dir",
    "etcd_snapshot_timeout",
    "etcd_compaction_revisions",
    "etcd_backup_store",
    "etcd_backup_endpoint",
    "etcd_backup_recipients",
    "etcd_backup_identity",
    "etcd_backup_content",
    "etcd_backup_keep_last",
    "etcd_backup_keep_hourly",
    "etcd_backup_keep_daily",
    "etcd_backup_keep_weekly",
    "etcd_backup_warning_hours",
)
"""The variables that must be equal on all members of a cluster. For the heartbeat interval and the election timeout,
see https://etcd.io/docs/v3.5/tuning/.
"""

_DEFAULT_SOURCES = {"cfssl_dir": "generate_certs_dir"}
"""The variable from which another takes its default. If both differ between members, only the source is reported."""


def quorum(voters: int) -> int:
    """Return how many of `voters` must agree: floor(n/2)+1 (https://etcd.io/docs/v3.5/faq/)."""
    return voters // 2 + 1


@dataclass(frozen=True)
class Member:
    """A member as defined in the inventory."""

    name: str
    address: str
    settings: Settings = field(repr=False)  # Nornir logs the arguments of every task
    client_port: int = CLIENT_PORT  # differs from 2379 only if just the endpoints are known
    peer_port: int | None = PEER_PORT  # None: unknown, because only endpoints are known
    sources: tuple[str, ...] = ()  # other addresses that its host uses to connect to its peers, as reported by the host
    set_variables: frozenset[str] = frozenset()  # the variables that the inventory sets, or --set
    inventory_mode: str = ""  # etcd_deploy_mode, if a run has put the mode that it found on the host into `settings`

    @property
    def etcd_name(self) -> str:
        """The member's name in etcd's member list. In contrast, `name` is the name of its host in the inventory."""
        return self.settings.etcd_name or self.name

    def is_prescribed(self, variable: str) -> bool:
        """Whether the member must have a variable's value. If another tool built it, our defaults do not apply."""
        return self.settings.etcd_preset == "cfssl" or variable in self.set_variables

    def tls(self, port: Port) -> Tls:
        """Return the kind of TLS that the inventory expects on the member's client or peer port."""
        return self.settings.etcd_client_tls if port == "client" else self.settings.etcd_peer_tls

    @property
    def has_mutual_tls(self) -> bool:
        """Whether both ports have TLS, and require a certificate."""
        return self.tls("client") == self.tls("peer") == "mutual"

    @property
    def deploy_mode(self) -> DeployMode:
        """The deploy mode that the inventory expects for the member, such as a static Pod or a service."""
        return deploy_mode_of(self.settings)

    @property
    def target_mode(self) -> DeployMode:
        """The deploy mode to which `deploy` moves the member, even if this run keeps another."""
        return DEPLOY_MODES[self.inventory_mode or self.settings.etcd_deploy_mode](self.settings)

    @property
    def client_url(self) -> str:
        """The client URL that the member advertises. For an endpoint, the URL to connect to."""
        return f"{scheme_of(self.tls('client'))}://{url_host(self.address)}:{self.client_port}"

    @property
    def peer_url(self) -> str:
        """The peer URL that the member advertises. It identifies the member in the member list."""
        return f"{scheme_of(self.tls('peer'))}://{url_host(self.address)}:{PEER_PORT}"


@dataclass(frozen=True)
class Cluster:
    """The members with the same deploy_name, in inventory order.

    Attributes:
        name: its deploy_name.
        members: the members as defined in the inventory.
        declared: whether there is an inventory. If False, only endpoints are known, so there are no expected names,
            peer URLs, versions or files to compare with.
        ca: PEM of the CA with which the controller verifies the members, if there is one.
        leaving: hosts that must no longer be members (etcd_member: absent).
        is_retiring: whether all hosts are absent. They then count as its members, for as long as it exists.
        kept: the host whose data the operator has chosen, because no majority shows which data is right.
    """

    name: str
    members: tuple[Member, ...]
    declared: bool = True
    ca: bytes | None = field(default=None, repr=False)
    leaving: tuple[Member, ...] = ()
    is_retiring: bool = False
    kept: str = ""

    @property
    def hosts(self) -> tuple[Member, ...]:
        """The expected members, and the hosts that must no longer be members."""
        return (*self.members, *self.leaving)

    @property
    def managed(self) -> bool:
        """Whether the members' files have nornir-etcd's own layout (etcd_preset cfssl), and not another tool's."""
        return self.declared and all(member.settings.etcd_preset == "cfssl" for member in self.members)

    @property
    def has_mutual_tls(self) -> bool:
        """Whether the client and peer ports of all hosts have TLS, and require a certificate."""
        return all(host.has_mutual_tls for host in self.hosts)

    @property
    def initial_cluster(self) -> str:
        """The value of --initial-cluster: set by the user, or derived from the members."""
        entries = (f"{member.etcd_name}={member.peer_url}" for member in self.members)
        return self.members[0].settings.etcd_initial_cluster or ",".join(entries)

    @property
    def token(self) -> str:
        """The value of --initial-cluster-token, which is the same on all members."""
        return self.members[0].settings.etcd_initial_cluster_token

    @property
    def quorum(self) -> int:
        """The number of members that must be healthy."""
        return quorum(len(self.members))

    def member(self, name: str) -> Member:
        """Return the member or the leaving host with this name.

        Raises:
            KeyError: the cluster has no such host.
        """
        return {host.name: host for host in self.hosts}[name]


def load_clusters(
    hosts: Sequence[HostVariables], overrides: Mapping[str, str] | None = None
) -> tuple[tuple[Cluster, ...], tuple[str, ...]]:
    """Return the clusters that the hosts of an inventory form, in inventory order, and warnings.

    Args:
        hosts: all hosts that should be members, with their variables. Never pass only a part of a cluster.
        overrides: values of --set, which take precedence on every host.

    Raises:
        InventoryError: with every problem of hosts and clusters, one line each.
    """
    checked, problems = check_hosts(hosts, overrides or {})
    valid = {name: host.settings for name, host in checked.items() if "etcd_address" not in host.faulty}
    problems += _duplicate_problems(
        {name: host.etcd_address for name, host in valid.items()}, "etcd_address", "an address"
    )
    warnings = [warning for host in checked.values() for warning in host.warnings]
    for alike in _hosts_by_value({name: str(name).lower() for name in checked}).values():
        if len(alike) > 1:
            text = f"differs from {_join_names(alike[:-1])} only in upper and lower case"
            warnings.append(VariableProblem(alike[-1], "name", text))
    clusters = _group_into_clusters(checked)
    # A host with an invalid deploy_name may belong to any cluster.
    relied_on = {"deploy_name", "etcd_initial_cluster", "etcd_address"}
    are_known = all(host.faulty.isdisjoint(relied_on) for host in checked.values())
    for cluster in clusters:
        faults, advice = _check_cluster(cluster, checked)
        faults += _initial_cluster_problems(cluster) if are_known and not cluster.is_retiring else ()
        problems += faults
        warnings += advice
    problems += _shared_folder_problems(clusters, checked)
    if problems:
        raise InventoryError(*problem_lines(problems))
    return clusters, problem_lines(warnings)


def endpoint_cluster(
    endpoints: Sequence[tuple[HostVariables, int]], ca: bytes | None, overrides: Mapping[str, str] | None = None
) -> tuple[Cluster, tuple[str, ...]]:
    """Return a cluster that is known only by its endpoints, and warnings. Only thresholds apply to it.

    Args:
        endpoints: each as a host whose hostname is the address, and its port. Endpoints may share an address, so
            address and port together identify them.
        ca: PEM of the CA that verifies them; None if none of them is verified.
        overrides: values of --set, which take precedence on every host.

    Raises:
        InventoryError: with every problem of the variables, one line each.
    """
    loaded, warnings = load_settings([host for host, _ in endpoints], overrides)
    members = []
    for host, port in endpoints:
        settings = loaded[host.name]
        name = f"{url_host(settings.etcd_address)}:{port}"
        members.append(Member(name, settings.etcd_address, settings, client_port=port, peer_port=None))
    if ca is None and (names := [member.name for member in members if member.tls("client") in MODES_WITH_CERT_FILES]):
        raise InventoryError(f"endpoint {names[0]}: requires cacert; if etcd has no TLS, write http://{names[0]}")
    return Cluster(members[0].settings.deploy_name, tuple(members), declared=False, ca=ca), warnings


def _group_into_clusters(checked: Mapping[str, HostSettings]) -> tuple[Cluster, ...]:
    clusters: dict[str, list[Member]] = defaultdict(list)
    for name, host in checked.items():
        if "deploy_name" not in host.faulty:
            variables = frozenset(name for name, source in host.sources.items() if source not in {"", DEFAULTS})
            member = Member(name, host.settings.etcd_address, host.settings, set_variables=variables)
            clusters[host.settings.deploy_name].append(member)
    return tuple(starmap(_cluster_of, clusters.items()))


def _cluster_of(name: str, hosts: Sequence[Member]) -> Cluster:
    if present := tuple(host for host in hosts if host.settings.etcd_member == "present"):
        return Cluster(name, present, leaving=tuple(host for host in hosts if host not in present))
    members = (replace(host, settings=host.settings.model_copy(update={"etcd_member": "present"})) for host in hosts)
    return Cluster(name, tuple(members), is_retiring=True)


def _hosts_by_value[Value: Hashable](values: Mapping[str, Value]) -> dict[Value, list[str]]:
    """Invert a mapping from host name to value: return the names of the hosts that have each value."""
    hosts: dict[Value, list[str]] = defaultdict(list)
    for name, value in values.items():
        hosts[value].append(name)
    return hosts


def _duplicate_problems(values: Mapping[str, str], variable: str, noun: str) -> Iterable[VariableProblem]:
    """Yield a problem for each value that several hosts share."""
    for value, names in _hosts_by_value(values).items():
        if len(names) > 1:
            text = f"{value!r} is also on {_join_names(names[:-1])}; each host needs {noun} of its own"
            yield VariableProblem(names[-1], variable, text)


def _shared_folder_problems(
    clusters: Sequence[Cluster], checked: Mapping[str, HostSettings]
) -> Iterable[VariableProblem]:
    """Yield a problem if two clusters have the same folder for certificates on the controller."""
    owners: dict[str, str] = {}
    for cluster in clusters:
        for member in cluster.members:
            folder = member.settings.generate_certs_dir
            is_faulty = "generate_certs_dir" in checked[member.name].faulty
            if not is_faulty and owners.setdefault(folder, cluster.name) != cluster.name:
                text = f"cluster {owners[folder]} also uses {folder!r}; each cluster needs a folder of its own"
                yield VariableProblem(f"cluster {cluster.name}", "generate_certs_dir", text)


def _check_cluster(
    cluster: Cluster, checked: Mapping[str, HostSettings]
) -> tuple[list[VariableProblem], list[VariableProblem]]:
    """Return the problems and warnings of one cluster."""
    subject = f"cluster {cluster.name}"
    count = len(cluster.members)
    problems = [*_unequal_variable_problems(cluster, checked)]
    warnings: list[VariableProblem] = []
    if cluster.is_retiring:  # Its hosts include those that have left long ago.
        return problems, warnings
    if cluster.managed:
        # With a duplicate name, --initial-cluster would describe one member with two URLs. An adopted cluster already
        # runs, so its names do not matter.
        members = (member for member in cluster.members if "etcd_name" not in checked[member.name].faulty)
        problems += _duplicate_problems({member.name: member.etcd_name for member in members}, "etcd_name", "a name")
    if cluster.managed and not cluster.has_mutual_tls:
        text = "'cfssl' needs etcd_client_tls and etcd_peer_tls to be mutual, unlike the preset 'found'"
        remedy = "for a cluster that already runs, `nornir-etcd adopt` writes the inventory"
        problems.append(VariableProblem(subject, "etcd_preset", f"{text}; {remedy}"))
    problems += _loopback_problems(cluster, checked)
    if count > MAX_MEMBERS:
        problems.append(
            VariableProblem(subject, "", f"expected at most {MAX_MEMBERS} members, found {count}; use 3 or 5")
        )
    elif count % 2 == 0:
        text = f"{count} members tolerate no more failures than {count - 1}; use an odd number (1, 3, 5 or 7)"
        warnings.append(VariableProblem(subject, "", text))
    return problems, warnings


def _unequal_variable_problems(cluster: Cluster, checked: Mapping[str, HostSettings]) -> Iterable[VariableProblem]:
    unequal: set[str] = set()
    for key in CLUSTER_WIDE_VARIABLES:
        members = (member for member in cluster.members if key not in checked[member.name].faulty)
        hosts = _hosts_by_value({member.name: getattr(member.settings, key) for member in members})
        if len(hosts) > 1 and _DEFAULT_SOURCES.get(key) not in unequal:
            unequal.add(key)
            values = ", ".join(f"{short_repr(value)} on {_join_names(names)}" for value, names in hosts.items())
            text = f"expected the same on all members, found {values}; set it once, in their group"
            yield VariableProblem(f"cluster {cluster.name}", key, text)


def _loopback_problems(cluster: Cluster, checked: Mapping[str, HostSettings]) -> Iterable[VariableProblem]:
    """Yield a problem for each member with a loopback address, unless it is the cluster's only member."""
    for member in cluster.members if len(cluster.members) > 1 else ():
        if is_loopback(member.address) and "etcd_address" not in checked[member.name].faulty:
            text = f"the other members cannot reach the loopback address {member.address!r}; set etcd_address"
            yield VariableProblem(member.name, "etcd_address", text, checked[member.name].sources["etcd_address"])


def _initial_cluster_problems(cluster: Cluster) -> Iterable[VariableProblem]:
    """Yield a problem if the user's etcd_initial_cluster has other names or peer URLs than the inventory."""
    expected = {(member.etcd_name, member.peer_url) for member in cluster.members}
    for value in dict.fromkeys(member.settings.etcd_initial_cluster for member in cluster.members):
        entries = expected if value is None else set(initial_cluster_entries(value))
        if entries != expected:
            missing = _join_names(map("=".join, sorted(expected - entries)))
            unexpected = _join_names(map("=".join, sorted(entries - expected)))
            fault = f"it lacks {missing}" if missing else f"the inventory has no member {unexpected}"
            if missing and unexpected:
                fault = f"expected {missing}, found {unexpected}"
            text = f"{fault}; correct it or leave it out"
            yield VariableProblem(f"cluster {cluster.name}", "etcd_initial_cluster", text)


def _join_names(names: Iterable[str]) -> str:
    return ", ".join(shown_name(name) for name in names)
