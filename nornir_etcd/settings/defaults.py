"""The variables: names, defaults, meanings. Defaults and values may refer to other variables."""

from typing import Annotated, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict

from nornir_etcd.etcd.transport import Tls
from nornir_etcd.settings import addresses, backups, values, waivers

Name = Annotated[str, BeforeValidator(values.simple_name)]
NodePath = Annotated[str, BeforeValidator(values.node_path)]
ControllerPath = Annotated[str, BeforeValidator(values.controller_path)]
EnvironmentVariable = Annotated[str, BeforeValidator(values.environment_variable)]
Days = Annotated[int, BeforeValidator(values.duration(1, 36500, "days"))]
Seconds = Annotated[int, BeforeValidator(values.duration(1, 86400, "seconds"))]
Milliseconds = Annotated[int, BeforeValidator(values.duration(1, 60000, "milliseconds"))]
Bytes = Annotated[int, BeforeValidator(values.size(1))]
Entries = Annotated[int, BeforeValidator(values.whole_number(1, 2**63 - 1, "entries"))]
Preset = Literal["cfssl", "kubeadm", "found"]


class Settings(BaseModel):
    """All variables of one host, resolved and checked. Made by load_settings. Names and meanings are the role's."""

    model_config = ConfigDict(frozen=True, extra="ignore", validate_default=True)

    # Variables of the role.
    etcd_deploy_mode: Literal["manifest", "systemd", "docker", "process"] = "manifest"
    """How etcd runs: as a static Pod (manifest), or as a service (systemd). Only in clusters that others built: as a
    service that runs Docker (docker), or started by something else, so that it is never stopped (process)."""
    etcd_data_dir: NodePath = "/var/lib/etcd"
    """Data directory on the host."""
    etcd_version: Annotated[str, BeforeValidator(values.etcd_version)] = "3.5.16-0"
    """Version of etcd, as the tag of its image."""
    kube_base_dir: NodePath = "/etc/kubernetes"
    """Kubernetes' folder on the host. Static Pods are in its folder manifests."""
    ca_dir: NodePath = "{{ kube_base_dir }}/pki"
    """Folder for certificates on the host."""
    registry: Annotated[str, BeforeValidator(addresses.registry)] = "registry.ikubeops.local"
    """Image registry, as host or host:port."""
    registry_project: Annotated[str, BeforeValidator(addresses.registry_project)] = "ikubeops"
    """Project in the registry. Empty if it has none, as registry.k8s.io."""
    etcd_image: Annotated[str, BeforeValidator(addresses.image)] = (
        "{{ registry }}/{{ registry_project }}/etcd:{{ etcd_version }}"
    )
    """Full image reference; its tag is etcd_version."""
    container_runtime: Literal["containerd", "docker"] = "containerd"
    """Container runtime of the host: containerd or docker."""
    etcd_initial_cluster: Annotated[str, BeforeValidator(addresses.initial_cluster)] | None = None
    """Value of --initial-cluster. Derived from the inventory if it is not set."""
    deploy_name: Name = "example"
    """Name of the cluster. Hosts with the same name are its members."""
    generate_certs_dir: ControllerPath = "certs/{{ deploy_name }}"
    """Folder for certificates on the controller."""
    cfssl_version: Annotated[str, BeforeValidator(values.plain_version)] = "1.6.5"
    """Version of cfssl, if it signs."""
    cfssl_dir: ControllerPath = "{{ generate_certs_dir }}/cfssl"
    """Folder of cfssl's tools on the controller. If there is none, cfssl is searched in PATH."""

    # Which tool created the files, and where verify finds them. Names and paths of kubeadm:
    # https://kubernetes.io/docs/setup/best-practices/certificates/ ("Certificate paths").
    etcd_preset: Preset = "cfssl"
    """Who built the cluster. cfssl: this program or the role. Others keep their files, names and flags: kubeadm, or
    found (all paths are set, as `adopt` writes them)."""
    etcd_client_tls: Tls = "mutual"
    """TLS of the client port in a cluster that others built: mutual, server (clients need no certificate), auto (etcd's
    self-signed certificate, which is not verified) or none."""
    etcd_peer_tls: Tls = "mutual"
    """The same for the peer port. Unless both are mutual, a cluster is only verified, backed up and maintained."""
    etcd_pki_dir: NodePath = "{{ ca_dir }}/etcd"
    """Folder of etcd's own certificates on the host."""
    etcd_server_certificate: NodePath = (
        "{{ etcd_pki_dir }}/{{ 'server.crt' if etcd_preset == 'kubeadm' else 'etcd.pem' }}"
    )
    """Certificate that the client port serves."""
    etcd_server_key: NodePath = "{{ etcd_pki_dir }}/{{ 'server.key' if etcd_preset == 'kubeadm' else 'etcd-key.pem' }}"
    """Its private key. Only mode and owner are checked."""
    etcd_peer_certificate: NodePath = "{{ etcd_pki_dir }}/{{ 'peer.crt' if etcd_preset == 'kubeadm' else 'etcd.pem' }}"
    """Certificate that the peer port serves."""
    etcd_peer_key: NodePath = "{{ etcd_pki_dir }}/{{ 'peer.key' if etcd_preset == 'kubeadm' else 'etcd-key.pem' }}"
    """Its private key. Only mode and owner are checked."""
    etcd_trusted_ca: NodePath = "{{ etcd_pki_dir }}/{{ 'ca.crt' if etcd_preset == 'kubeadm' else 'ca.pem' }}"
    """CA by which etcd trusts its clients."""
    etcd_peer_trusted_ca: NodePath = "{{ etcd_trusted_ca }}"
    """CA by which etcd trusts its peers."""
    etcd_general_ca: NodePath = "{{ ca_dir }}/{{ 'ca.crt' if etcd_preset == 'kubeadm' else 'ca.pem' }}"
    """CA of the Kubernetes cluster on the host."""
    etcd_client_certificates: Annotated[tuple[str, ...], BeforeValidator(values.node_paths)] = (
        "{{ '[\"' ~ etcd_pki_dir ~ '/healthcheck-client.crt\"]' if etcd_preset == 'kubeadm' else '[]' }}"  # type: ignore[assignment]  # as below
    )
    """Other certificates of etcd's CA on the host, in clusters that others built. They are renewed with etcd's own."""
    etcd_manifest_path: NodePath = "{{ kube_base_dir }}/manifests/etcd.yaml"
    """Manifest of the static Pod on the host."""
    etcd_unit_path: NodePath = "/etc/systemd/system/etcd.service"
    """Unit of the service on the host."""
    etcd_user: Name = "{{ 'etcd' if etcd_preset == 'cfssl' else 'root' }}"
    """User of the service on the host, who owns data and keys."""
    etcd_programs: ControllerPath | None = None
    """Directory or archive on the controller with the programs etcd, etcdctl and etcdutl for the service. Default: they
    are taken from etcd_image."""
    etcd_apiserver_preset: Preset = "{{ etcd_preset }}"  # type: ignore[assignment]  # rendered before it is validated
    """File names of the client certificate of an API server on the host: those of cfssl or kubeadm."""
    etcd_apiserver_certificate: NodePath = (
        "{{ ca_dir }}/apiserver-etcd-client.{{ 'crt' if etcd_apiserver_preset == 'kubeadm' else 'pem' }}"
    )
    """Certificate that an API server on the host uses for etcd."""
    etcd_apiserver_key: NodePath = (
        "{{ ca_dir }}/apiserver-etcd-client{{ '.key' if etcd_apiserver_preset == 'kubeadm' else '-key.pem' }}"
    )
    """Its private key, which is never read."""
    etcd_apiserver_manifest: NodePath = "{{ kube_base_dir }}/manifests/kube-apiserver.yaml"
    """Manifest of the static Pod of an API server on the host."""

    # Variables of nornir-etcd.
    etcd_apiserver_endpoints: Literal["ask", "all", "keep"] = "ask"
    """Which members an API server on the host uses. all: all of them; deploy, upgrade and members apply see to that.
    ask: if it has only one, verify, deploy and upgrade suggest all. keep: they do not."""
    etcd_name: Name | None = None
    """Name of the member in etcd's member list, if it is not that of the host."""
    etcd_member: Literal["present", "absent"] = "present"
    """Whether the host should be a member. If it is absent, `members apply` removes the member and clears the host."""
    etcd_address: Annotated[str, BeforeValidator(addresses.member_address)]
    """Address at which clients and members reach this member. Defaults to the host's hostname, or to its name."""
    etcd_via: Literal["direct", "ssh", "auto"] = "auto"
    """Connection to etcd: direct, ssh (through the host's SSH session), or auto (ssh if the controller cannot reach the
    ports)."""
    # Enough for three elections with etcd's default (1 s).
    etcd_timeout: Seconds = 3
    """Seconds that the controller waits for an answer from a port or a member."""
    etcd_initial_cluster_token: Name = "etcd-{{ deploy_name }}"  # noqa: S105 - no secret
    """Token of the cluster."""
    etcd_quota_backend_bytes: Annotated[int, BeforeValidator(values.size(2**20))] = 2**31
    """Size in bytes at which etcd rejects writes. At most 8 GiB is recommended."""
    # Six WAL segments of 64 MiB (SegmentSizeBytes, https://github.com/etcd-io/etcd/blob/v3.5.16/server/storage/wal/wal.go;
    # --max-wals keeps 5, one is allocated ahead) and 128 MiB for snapshots.
    etcd_free_data_bytes: Bytes = 536870912
    """Free bytes that the data directory needs to start a member."""
    etcd_free_config_bytes: Bytes = 16777216
    """Free bytes that ca_dir and kube_base_dir need. etcd's files take some 20 kB."""
    etcd_snapshot_count: Entries = 10000
    """Committed entries after which a member snapshots its log."""
    etcd_heartbeat_interval: Annotated[int, BeforeValidator(values.duration(1, 10000, "milliseconds"))] = 100
    """Milliseconds between the leader's heartbeats."""
    # At most 50000 ms: maxElectionMs, https://github.com/etcd-io/etcd/blob/v3.5.16/server/embed/config.go
    etcd_election_timeout: Annotated[int, BeforeValidator(values.duration(5, 50000, "milliseconds"))] = 1000
    """Milliseconds without a heartbeat until an election; at least five heartbeats."""
    etcd_tls_min_version: Literal["TLS1.2", "TLS1.3"] = "TLS1.2"
    """Minimum TLS version that etcd accepts."""
    etcd_extra_args: Annotated[dict[str, str], BeforeValidator(values.extra_flags)] = {}
    """More flags of etcd: name without dashes -> value. Flags that the manifest sets itself are refused."""
    etcd_ca: Literal["cluster", "dedicated"] = "cluster"
    """Which CA etcd trusts: the Kubernetes cluster's (as with the role), or etcd's own. For an existing cluster, `certs
    rotate-ca` changes it."""
    etcd_extra_sans: Annotated[tuple[str, ...], BeforeValidator(addresses.subject_alternative_names)] = ()
    """More IP addresses and DNS names for the member's certificate."""
    etcd_key_type: Literal["ecdsa-p256", "rsa-2048", "rsa-3072", "rsa-4096"] = "ecdsa-p256"
    """Key type for new certificates."""
    etcd_cert_days: Days = 365
    """Days that a new certificate is valid."""
    etcd_ca_days: Days = 3650
    """Days that a new CA is valid."""
    etcd_renew_days: Days = 30
    """Days left below which a certificate is renewed."""
    cert_signer: Literal["local", "cfssl"] = "local"
    """What signs certificates: local (nornir-etcd) or cfssl (on the controller)."""
    etcd_ca_passphrase_env: EnvironmentVariable | None = None
    """Environment variable on the controller with the passphrase of the CA's key."""
    etcd_ca_passphrase_file: ControllerPath | None = None
    """File on the controller (mode 0600) with the passphrase of the CA's key."""
    # kubeadm's budgets: 5 minutes for the new container (UpgradeManifestTimeout), 10 tries of 15 s for the cluster
    # (performEtcdStaticPodUpgrade), both in cmd/kubeadm/app/phases/upgrade/staticpods.go.
    etcd_start_timeout: Seconds = 300
    """Seconds to wait for a new container to start."""
    etcd_health_timeout: Seconds = 150
    """Seconds to wait for the cluster to become healthy."""
    # With less than 2.5 s, a kubelet 1.36 had not forgotten the old Pod in 2 of 8 restarts, and took 15 to 17 s.
    etcd_restart_pause_ms: Annotated[int, BeforeValidator(values.duration(0, 60000, "milliseconds"))] = 3000
    """Milliseconds for which a restart keeps the manifest of a static Pod out after its container has gone. 0: it is
    replaced in place, which takes twice as long."""
    etcd_snapshot_timeout: Seconds = 600
    """Seconds to wait until a member has sent its whole database."""
    etcd_maintenance_timeout: Seconds = 600
    """Seconds to wait until a member has compacted or defragmented its database."""
    etcd_divert_clients: Literal["auto", "always", "never"] = "auto"
    """Whether a member refuses its clients while it is defragmented, so that they use the others. auto: if API servers
    on the members' hosts use it, and all of them have other members."""
    # As in the example of https://etcd.io/docs/v3.5/op-guide/maintenance/ ("Auto Compaction").
    etcd_compaction_revisions: Entries = 1000
    """Revisions that maintain keeps if a database is near its quota and nothing else compacts it."""
    # Backups. Names of the settings for retention: those of restic's `forget --keep-...`.
    etcd_backup_store: Annotated[str, BeforeValidator(backups.backup_location)] = "backups"
    """Where backups are stored: a folder on the controller, or s3://BUCKET/PREFIX."""
    etcd_backup_endpoint: Annotated[str, BeforeValidator(backups.store_url)] | None = None
    """URL of an S3 store that is not Amazon's."""
    etcd_backup_recipients: Annotated[tuple[str, ...], BeforeValidator(backups.recipients)] = ()
    """Public keys for which backups are encrypted: those of age (age1...) or SSH (ssh-ed25519 ...)."""
    etcd_backup_identity: Annotated[str, BeforeValidator(backups.identity)] | None = None
    """File on the controller with the private key that decrypts backups. Only check and restore need it."""
    etcd_backup_content: Literal["all", "database"] = "all"
    """Content of encrypted backups: all that a new machine needs (CAs with their keys, manifests, the API server's
    encryption configuration), or only the database. Backups that are not encrypted only have the database."""
    etcd_backup_keep_last: Annotated[int, BeforeValidator(values.whole_number(1, 10000, "backups"))] = 7
    """Number of newest backups to keep."""
    etcd_backup_keep_hourly: Annotated[int, BeforeValidator(values.whole_number(0, 10000, "backups"))] = 24
    """Number of hours of which to keep the newest backup."""
    etcd_backup_keep_daily: Annotated[int, BeforeValidator(values.whole_number(0, 10000, "backups"))] = 7
    """Number of days of which to keep the newest backup."""
    etcd_backup_keep_weekly: Annotated[int, BeforeValidator(values.whole_number(0, 10000, "backups"))] = 4
    """Number of weeks of which to keep the newest backup."""
    etcd_backup_warning_hours: Annotated[int, BeforeValidator(values.duration(0, 100000, "hours"))] = 0
    """Age in hours above which the newest backup is a warning. 0: none."""
    etcd_rehearsal_host: Name | None = None
    """Inventory name of the host on which `backup check --rehearse` restores backups. Default: the controller."""
    # Thresholds of verify.
    etcd_cert_critical_days: Days = 7
    """Days left below which a certificate is critical. Below etcd_renew_days it is a warning."""
    etcd_ca_warning_days: Days = 365
    """Days left below which a CA is a warning."""
    etcd_ca_critical_days: Days = 30
    """Days left below which a CA is critical."""
    # https://etcd.io/docs/v3.5/faq/ ("What does the etcd warning ... mean"): p99 of wal_fsync below 10 ms, of
    # backend_commit below 25 ms.
    etcd_wal_fsync_warning_ms: Milliseconds = 10
    """99th percentile of a WAL fsync above which the disk is a warning."""
    etcd_backend_commit_warning_ms: Milliseconds = 25
    """99th percentile of a backend commit above which the disk is a warning."""
    etcd_metrics_window: Annotated[int, BeforeValidator(values.duration(0, 300, "seconds"))] | None = None
    """Least seconds during which verify measures the disk. A longer time finds a slow disk under less load. 0: it is
    not measured. Default: verify only waits, for 2 s, if the disk looks slow."""
    etcd_read_warning_ms: Milliseconds = 500
    """Milliseconds of a linearizable read above which the member is a warning."""
    etcd_index_lag_warning: Entries = 1000
    """Entries that a member may be behind in its Raft index, or in applying it."""
    etcd_leader_changes_warning: Annotated[int, BeforeValidator(values.whole_number(1, 1000000, "changes"))] = 10
    """Leader changes per day, on average since the member's start, above which it is a warning."""
    etcd_quota_warning_percent: Annotated[int, BeforeValidator(values.percentage(1))] = 80
    """Percentage of the quota above which the size of the database is a warning."""
    # etcd names no threshold. The operator of OpenShift takes 45 % and 100 MiB (maxFragmentedPercentage and
    # minDefragBytes, https://github.com/openshift/cluster-etcd-operator), etcd's mixin alerts at 50 % and 100 MiB.
    etcd_fragmentation_warning_bytes: Bytes = 104857600
    """Free bytes inside the database file above which verify warns and maintain defragments, if the percentage is
    exceeded too."""
    etcd_fragmentation_warning_percent: Annotated[int, BeforeValidator(values.percentage(0))] = (
        "{{ 45 if etcd_fragmentation_warning_bytes | bytes == 104857600 else 0 }}"  # type: ignore[assignment]  # as above
    )
    """The same as a percentage of the file. If only the bytes are changed, they alone decide. 100: only a database that
    is near its quota is defragmented."""
    etcd_restarts_warning: Annotated[int, BeforeValidator(values.whole_number(1, 1000000, "restarts"))] = 3
    """Restarts of the container above which it is a warning."""
    etcd_waivers: Annotated[tuple[waivers.WaiverRule, ...], BeforeValidator(waivers.waivers)] = ()
    """Accepted findings: code (or a pattern), subject (a member, the cluster or '*'), reason, and until (a date) of
    each. They no longer count."""
    etcd_sudo_password_env: EnvironmentVariable | None = None
    """Environment variable on the controller with the sudo password for the host."""
