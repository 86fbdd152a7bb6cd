"""The variables: names, defaults, meanings. Defaults and values may refer to other variables.

The docstring of each field is its text in docs/reference/settings.md.
"""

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
    """All variables of one host, rendered and validated by load_settings. Names follow the Ansible role."""

    model_config = ConfigDict(frozen=True, extra="ignore", validate_default=True)

    # These variables have the same names and meanings as in the Ansible role.
    etcd_deploy_mode: Literal["manifest", "systemd", "docker", "process"] = "manifest"
    """How etcd runs on the host. `manifest`: as a static Pod. `systemd`: as a service. Change it and run `deploy` to
    move a live cluster. Only for adopted clusters: `docker` is a service that runs a Docker container, and `process` is
    an etcd that something else starts, which nornir-etcd never stops."""
    etcd_data_dir: NodePath = "/var/lib/etcd"
    """Data directory on the host."""
    etcd_version: Annotated[str, BeforeValidator(values.etcd_version)] = "3.5.16-0"
    """Version of etcd, written exactly as the tag of its image. For a running cluster, change it and run `upgrade`."""
    kube_base_dir: NodePath = "/etc/kubernetes"
    """Kubernetes' folder on the host. The kubelet runs the static Pods in its subfolder `manifests`."""
    ca_dir: NodePath = "{{ kube_base_dir }}/pki"
    """Folder for certificates on the host."""
    registry: Annotated[str, BeforeValidator(addresses.registry)] = "registry.ikubeops.local"
    """Registry of the etcd image. The default is the private registry of the Ansible role. For the public image, set
    `registry.k8s.io`, and leave registry_project empty."""
    registry_project: Annotated[str, BeforeValidator(addresses.registry_project)] = "ikubeops"
    """Part of the image name between the registry and `/etcd`. Set it to `""` if there is none, as for
    `registry.k8s.io`."""
    etcd_image: Annotated[str, BeforeValidator(addresses.image)] = (
        "{{ registry }}/{{ registry_project }}/etcd:{{ etcd_version }}"
    )
    """Full name of the image. Set it only if the image is not called `etcd`. Its tag must be etcd_version."""
    container_runtime: Literal["containerd", "docker"] = "containerd"
    """Container runtime of the host. The hosts of a cluster may differ."""
    etcd_initial_cluster: Annotated[str, BeforeValidator(addresses.initial_cluster)] | None = None
    """Value of etcd's --initial-cluster. Default: the names and addresses of the members in the inventory."""
    deploy_name: Name = "example"
    """Name of the cluster. Hosts with the same name are its members."""
    generate_certs_dir: ControllerPath = "certs/{{ deploy_name }}"
    """Folder with the cluster's CA, its private key and all issued certificates. Keep a copy in a safe place."""
    cfssl_version: Annotated[str, BeforeValidator(values.plain_version)] = "1.6.5"
    """Version of cfssl that is expected with `cert_signer: cfssl`."""
    cfssl_dir: ControllerPath = "{{ generate_certs_dir }}/cfssl"
    """Folder with the cfssl binaries. If it does not exist, cfssl is searched in `PATH`."""

    # These variables name the tool that created the files, and where `verify` finds them. kubeadm's paths are from
    # https://kubernetes.io/docs/setup/best-practices/certificates/ ("Certificate paths").
    etcd_preset: Preset = "cfssl"
    """Who built the cluster, which decides the default file names. `cfssl`: nornir-etcd or the Ansible role. `kubeadm`:
    kubeadm. `found`: another tool, and the inventory has every path. With `kubeadm` and `found`, the existing files,
    names and flags are kept."""
    etcd_client_tls: Tls = "mutual"
    """TLS of the client port in an adopted cluster. `mutual`: clients need a certificate. `server`: they need none.
    `auto`: etcd serves a self-signed certificate, which is not verified. `none`: plain HTTP."""
    etcd_peer_tls: Tls = "mutual"
    """TLS of the peer port, with the values of etcd_client_tls. Unless both are `mutual`, the cluster can only be
    verified, backed up and maintained."""
    etcd_pki_dir: NodePath = "{{ ca_dir }}/etcd"
    """Folder of etcd's own certificates on the host."""
    etcd_server_certificate: NodePath = (
        "{{ etcd_pki_dir }}/{{ 'server.crt' if etcd_preset == 'kubeadm' else 'etcd.pem' }}"
    )
    """Certificate that the client port serves."""
    etcd_server_key: NodePath = "{{ etcd_pki_dir }}/{{ 'server.key' if etcd_preset == 'kubeadm' else 'etcd-key.pem' }}"
    """Private key of the client port's certificate. `verify` checks it on the host."""
    etcd_peer_certificate: NodePath = "{{ etcd_pki_dir }}/{{ 'peer.crt' if etcd_preset == 'kubeadm' else 'etcd.pem' }}"
    """Certificate that the peer port serves."""
    etcd_peer_key: NodePath = "{{ etcd_pki_dir }}/{{ 'peer.key' if etcd_preset == 'kubeadm' else 'etcd-key.pem' }}"
    """Private key of the peer port's certificate. `verify` checks it on the host."""
    etcd_trusted_ca: NodePath = "{{ etcd_pki_dir }}/{{ 'ca.crt' if etcd_preset == 'kubeadm' else 'ca.pem' }}"
    """CA with which etcd verifies its clients."""
    etcd_peer_trusted_ca: NodePath = "{{ etcd_trusted_ca }}"
    """CA with which etcd verifies its peers."""
    etcd_general_ca: NodePath = "{{ ca_dir }}/{{ 'ca.crt' if etcd_preset == 'kubeadm' else 'ca.pem' }}"
    """CA of the Kubernetes cluster on the host."""
    etcd_client_certificates: Annotated[tuple[str, ...], BeforeValidator(values.node_paths)] = (
        "{{ '[\"' ~ etcd_pki_dir ~ '/healthcheck-client.crt\"]' if etcd_preset == 'kubeadm' else '[]' }}"  # type: ignore[assignment]  # as below
    )
    """Client certificates on the host that etcd's CA has signed, in an adopted cluster. They are renewed together with
    etcd's own. kubespray's certificates are found without this list."""
    etcd_manifest_path: NodePath = "{{ kube_base_dir }}/manifests/etcd.yaml"
    """Manifest of the static Pod on the host."""
    etcd_unit_path: NodePath = "/etc/systemd/system/etcd.service"
    """Unit file on the host, if etcd runs as a service."""
    etcd_user: Name = "{{ 'etcd' if etcd_preset == 'cfssl' else 'root' }}"
    """User that runs the service and owns its data and keys. It is created if it does not exist. In an adopted
    cluster, the default is root."""
    etcd_programs: ControllerPath | None = None
    """For a service: a folder or release archive with the binaries etcd, etcdctl and etcdutl. Default: they are taken
    from etcd_image."""
    etcd_apiserver_preset: Preset = "{{ etcd_preset }}"  # type: ignore[assignment]  # rendered before it is validated
    """Selects the default file names of the API server's client certificate: `.crt` and `.key` with `kubeadm`,
    otherwise `.pem` and `-key.pem`."""
    etcd_apiserver_certificate: NodePath = (
        "{{ ca_dir }}/apiserver-etcd-client.{{ 'crt' if etcd_apiserver_preset == 'kubeadm' else 'pem' }}"
    )
    """Certificate that an API server on the host uses for etcd."""
    etcd_apiserver_key: NodePath = (
        "{{ ca_dir }}/apiserver-etcd-client{{ '.key' if etcd_apiserver_preset == 'kubeadm' else '-key.pem' }}"
    )
    """Private key of the API server's client certificate."""
    etcd_apiserver_manifest: NodePath = "{{ kube_base_dir }}/manifests/kube-apiserver.yaml"
    """Manifest of the static Pod of an API server on the host."""

    # The Ansible role does not have the following variables.
    etcd_apiserver_endpoints: Literal["ask", "all", "keep"] = "ask"
    """Which members the API server on the host uses. `ask`: its endpoints follow when members are added or removed,
    and if it has only one, `verify`, `deploy` and `upgrade` suggest all. `all`: `deploy`, `upgrade` and `members apply`
    give it all members. `keep`: its endpoints only change with `--update-apiserver`."""
    etcd_name: Name | None = None
    """Name of the member in etcd's member list. Default: the name of the host."""
    etcd_member: Literal["present", "absent"] = "present"
    """Whether the host should be a member. With `absent`, `members apply` removes the member, deletes its manifest and
    certificates, and renames its data directory."""
    etcd_address: Annotated[str, BeforeValidator(addresses.member_address)]
    """Address at which clients and other members reach this member. Default: the `hostname` of the host, or else its
    name."""
    etcd_via: Literal["direct", "ssh", "auto"] = "auto"
    """How the controller reaches etcd. `direct`: at its ports. `ssh`: through the host's SSH session. `auto`: through
    SSH if the ports cannot be reached."""
    # The default is enough for three elections with etcd's default election timeout (1 s).
    etcd_timeout: Seconds = 3
    """Seconds that the controller waits for an answer from a port or a member."""
    # A healthy host takes well under one second. If a runtime does not answer, crictl alone waits for 2 s.
    etcd_host_timeout: Seconds = 30
    """Seconds to wait for a command that reads a host over SSH. A cluster waits for its slowest host."""
    etcd_initial_cluster_token: Name = "etcd-{{ deploy_name }}"  # noqa: S105 - no secret
    """Value of etcd's --initial-cluster-token, from which a new cluster derives its ID."""
    etcd_quota_backend_bytes: Annotated[int, BeforeValidator(values.size(2**20))] = 2**31
    """Size of the database at which etcd rejects writes. etcd recommends at most 8 GiB."""
    # The default is enough for six WAL segments of 64 MiB (SegmentSizeBytes,
    # https://github.com/etcd-io/etcd/blob/v3.5.16/server/storage/wal/wal.go;
    # --max-wals keeps 5, one is allocated ahead) and 128 MiB for snapshots.
    etcd_free_data_bytes: Bytes = 536870912
    """Free space that the disk of the data directory must have before a member is started."""
    etcd_free_config_bytes: Bytes = 16777216
    """Free space that the disks of ca_dir and kube_base_dir must have. etcd's files there take about 20 kB."""
    etcd_snapshot_count: Entries = 10000
    """Number of committed entries after which a member shortens its raft log. This is not about backups."""
    etcd_heartbeat_interval: Annotated[int, BeforeValidator(values.duration(1, 10000, "milliseconds"))] = 100
    """Milliseconds between the leader's heartbeats."""
    # At most 50000 ms: maxElectionMs, https://github.com/etcd-io/etcd/blob/v3.5.16/server/embed/config.go
    etcd_election_timeout: Annotated[int, BeforeValidator(values.duration(5, 50000, "milliseconds"))] = 1000
    """Milliseconds without a heartbeat until a follower starts an election. At least 5 times
    etcd_heartbeat_interval."""
    etcd_tls_min_version: Literal["TLS1.2", "TLS1.3"] = "TLS1.2"
    """Minimum TLS version that etcd accepts."""
    etcd_extra_args: Annotated[dict[str, str], BeforeValidator(values.extra_flags)] = {}
    """More flags for etcd, without their leading dashes, such as `{max-txn-ops: 256}`. Flags that the template sets
    itself are refused."""
    etcd_ca: Literal["cluster", "intermediate", "dedicated"] | None = None
    """Which CA etcd trusts. `intermediate`: a CA for etcd alone, signed by the cluster's `ca.pem`, or self-signed if
    that may not sign a CA. `dedicated`: a self-signed CA for etcd alone. `cluster`: `ca.pem`, as with the Ansible role,
    so that a kubelet's certificate can read all data. Unset means `intermediate`, unless etcd already has a self-signed
    CA of its own. An existing cluster keeps its CA until you run `certs rotate-ca`."""
    etcd_extra_sans: Annotated[tuple[str, ...], BeforeValidator(addresses.subject_alternative_names)] = ()
    """More IP addresses and DNS names for the member's certificate, such as those of a load balancer."""
    etcd_key_type: Literal["ecdsa-p256", "rsa-2048", "rsa-3072", "rsa-4096"] = "ecdsa-p256"
    """Key type for new certificates."""
    etcd_cert_days: Days = 365
    """Days that a new certificate is valid. At most etcd_ca_days."""
    etcd_ca_days: Days = 3650
    """Days that a new CA is valid. An intermediate CA expires with `ca.pem` at the latest."""
    etcd_renew_days: Days = 30
    """A certificate with fewer days left is due for renewal, and `verify` warns. Must be less than etcd_cert_days."""
    cert_signer: Literal["local", "cfssl"] = "local"
    """Tool that signs certificates. `local`: nornir-etcd itself. `cfssl`: cfssl on the controller."""
    etcd_ca_passphrase_env: EnvironmentVariable | None = None
    """Environment variable on the controller with the passphrase of the CA's key."""
    etcd_ca_passphrase_file: ControllerPath | None = None
    """File on the controller (mode 0600) whose first line is the passphrase of the CA's key."""
    etcd_shared_ca_dir: ControllerPath | None = None
    """Folder in Git through which a team shares the CAs. Their keys are encrypted for the public keys in backup.pub."""
    # kubeadm's budgets: 5 minutes for the new container (UpgradeManifestTimeout), 10 tries of 15 s for the cluster
    # (performEtcdStaticPodUpgrade), both in cmd/kubeadm/app/phases/upgrade/staticpods.go.
    etcd_start_timeout: Seconds = 300
    """Seconds to wait for a new container or service to start. A wait that includes reading the database, as in an
    upgrade rehearsal, gets more time for its size."""
    etcd_health_timeout: Seconds = 150
    """Seconds to wait for the cluster to become healthy. A starting member gets more time to receive and read its
    database."""
    # With less than 2.5 s, a kubelet 1.36 had not forgotten the old Pod in 2 of 8 restarts, and took 15 to 17 s.
    etcd_restart_pause_ms: Annotated[int, BeforeValidator(values.duration(0, 60000, "milliseconds"))] = 3000
    """To restart a static Pod, its manifest is taken out and put back. This is the time between the end of the
    container and putting it back. 0: replace the manifest in place, which takes twice as long.
    The host puts the manifest back even if the run is killed."""
    etcd_snapshot_timeout: Seconds = 600
    """Seconds for which the transfer of a snapshot may stall. Work that shows no progress, such as a step of a test
    restore, gets this time and 200 s more for each GB of the database."""
    etcd_maintenance_timeout: Seconds = 600
    """Seconds to wait until a member has compacted or defragmented its database. Time for its size is added."""
    etcd_divert_clients: Literal["auto", "always", "never"] = "auto"
    """Whether a firewall rule rejects a member's clients while it is defragmented, so that they use the other members.
    `auto`: only if API servers on the members' hosts use this member, and each of them also has another one."""
    # The default is from the example in https://etcd.io/docs/v3.5/op-guide/maintenance/ ("Auto Compaction").
    etcd_compaction_revisions: Entries = 1000
    """Number of newest revisions that `maintain` keeps when it compacts a database that is near its quota and that
    nothing else compacts. It waits until etcd has twice as many. If API servers or a retention in revisions should
    compact, it waits for 15 minutes without a compaction. A retention in time adds that time and one interval."""
    # The settings for the retention of backups are named after restic's `forget --keep-...`.
    etcd_backup_store: Annotated[str, BeforeValidator(backups.backup_location)] = "backups"
    """Where backups are stored: a folder on the controller, `s3://BUCKET/PREFIX`, `az://CONTAINER/PREFIX`,
    `gs://BUCKET/PREFIX` or `sftp://USER@HOST:PORT/FOLDER`."""
    etcd_backup_endpoint: Annotated[str, BeforeValidator(backups.store_url)] | None = None
    """URL of the server that has the bucket, such as `https://minio.example.com:9000` for an S3 store other than
    Amazon's, or `https://ACCOUNT.blob.core.windows.net` for Azure. The bucket stays in etcd_backup_store. Credentials
    do not belong in the URL: pass them in the cloud's own environment variables."""
    etcd_backup_recipients: Annotated[tuple[str, ...], BeforeValidator(backups.recipients)] = ()
    """Public keys for which whole backups are encrypted: age (`age1...`) or SSH (`ssh-ed25519 ...`). Without one, only
    the CAs and the hosts' files are encrypted, and the database with every Secret of Kubernetes is not."""
    etcd_backup_identity: Annotated[str, BeforeValidator(backups.identity)] | None = None
    """File with the private key of one of `etcd_backup_recipients`. It is needed to check, test-restore, count or
    restore an encrypted backup, but not to save one."""
    etcd_backup_content: Literal["all", "without-ca-keys", "database"] = "all"
    """What a backup contains. `all`: the database, the CAs with their keys, the manifests, and the API servers' keys
    for tokens and for encryption. `without-ca-keys`, which `adopt --no-ca-key` sets: the same, but the private keys of
    all CAs stay where they are. `database`: only the database."""
    etcd_backup_keep_last: Annotated[int, BeforeValidator(values.whole_number(1, 10000, "backups"))] = 7
    """Keep this many of the newest backups. Each new backup deletes those that none of the four rules keeps. The task
    save_snapshot keeps this many snapshots, and deletes older ones."""
    etcd_backup_keep_hourly: Annotated[int, BeforeValidator(values.whole_number(0, 10000, "backups"))] = 24
    """Also keep the newest backup of each hour, for this many of the last hours that have one. 0: this rule keeps
    none."""
    etcd_backup_keep_daily: Annotated[int, BeforeValidator(values.whole_number(0, 10000, "backups"))] = 7
    """Also keep the newest backup of each day, for this many of the last days that have one. 0: this rule keeps
    none."""
    etcd_backup_keep_weekly: Annotated[int, BeforeValidator(values.whole_number(0, 10000, "backups"))] = 4
    """Also keep the newest backup of each week (Monday to Sunday), for this many of the last weeks that have one. 0:
    this rule keeps none."""
    etcd_backup_warning_hours: Annotated[int, BeforeValidator(values.duration(0, 100000, "hours"))] = 0
    """`verify` warns if the newest backup is older than this. 0: 26 hours once `nightly` has run, else no limit."""
    etcd_rehearsal_host: Name | None = None
    """Inventory name of the host on which `backup check --rehearse` restores backups. Default: the controller if it
    has etcd's binaries, otherwise a member's host."""
    # Thresholds of verify.
    etcd_cert_critical_days: Days = 7
    """A certificate with fewer days left than this is critical. The warning begins at etcd_renew_days."""
    etcd_ca_warning_days: Days = 365
    """`verify` warns if a CA has fewer days left than this."""
    etcd_ca_critical_days: Days = 30
    """A CA with fewer days left than this is critical."""
    # https://etcd.io/docs/v3.5/faq/ ("What does the etcd warning ... mean"): p99 of wal_fsync below 10 ms, of
    # backend_commit below 25 ms.
    etcd_wal_fsync_warning_ms: Milliseconds = 10
    """`verify` warns if the 99th percentile of the time for a WAL fsync is higher than this."""
    etcd_backend_commit_warning_ms: Milliseconds = 25
    """`verify` warns if the 99th percentile of the time for a backend commit is higher than this."""
    etcd_metrics_window: Annotated[int, BeforeValidator(values.duration(0, 300, "seconds"))] | None = None
    """Minimum time for which `verify` measures the disks. A longer time also finds a slow disk under little load. 0: do
    not measure them. Default: `verify` waits 2 s, and only if a disk looks slow.
    With `--only-changes`, the measurement begins at the last run."""
    etcd_read_warning_ms: Milliseconds = 500
    """`verify` warns if a linearizable read from a member takes longer than this."""
    etcd_index_lag_warning: Entries = 1000
    """`verify` warns if a member is more than this many entries behind in receiving or applying the raft log."""
    etcd_leader_changes_warning: Annotated[int, BeforeValidator(values.whole_number(1, 1000000, "changes"))] = 10
    """`verify` warns if a member has seen more leader changes per day than this, on average since it started."""
    etcd_quota_warning_percent: Annotated[int, BeforeValidator(values.percentage(1))] = 80
    """`verify` warns if a database takes more than this share of its quota."""
    # etcd names no threshold. The operator of OpenShift takes 45 % and 100 MiB (maxFragmentedPercentage and
    # minDefragBytes, https://github.com/openshift/cluster-etcd-operator), etcd's mixin alerts at 50 % and 100 MiB.
    etcd_fragmentation_warning_bytes: Bytes = 104857600
    """If a database file has more free space than this, and more than etcd_fragmentation_warning_percent, `verify`
    warns and `maintain` defragments it."""
    etcd_fragmentation_warning_percent: Annotated[int, BeforeValidator(values.percentage(0))] = (
        "{{ 45 if etcd_fragmentation_warning_bytes | bytes == 104857600 else 0 }}"  # type: ignore[assignment]  # as above
    )
    """Share of a database file that must be free before `verify` warns and `maintain` defragments it. Its default
    becomes 0 if you change etcd_fragmentation_warning_bytes, so that the bytes alone decide. 100: defragment only a
    database that is near its quota."""
    etcd_restarts_warning: Annotated[int, BeforeValidator(values.whole_number(1, 1000000, "restarts"))] = 3
    """`verify` warns if a member's container has restarted more often than this."""
    etcd_waivers: Annotated[tuple[waivers.WaiverRule, ...], BeforeValidator(waivers.parse_waivers)] = ()
    """Findings that you accept. They stay in the report, but no longer count. Each waiver has `code` (a code, its
    beginning or a pattern) and `reason`, and may have `subject` (a member or the cluster; default: all) and `until`
    (its last day)."""
    etcd_sudo_password_env: EnvironmentVariable | None = None
    """Environment variable on the controller with the sudo password for the host."""
    etcd_metrics_address: Annotated[str, BeforeValidator(addresses.metrics_address)] | None = None
    """Where the member serves `/metrics` besides loopback, on port 2381 and without TLS. `member`: at etcd_address.
    `all`: at all IPv4 and IPv6 addresses. Or an IP address of the host; `127.0.0.1` means only loopback. Default: only
    loopback, and an adopted cluster keeps what it has."""

    _ssh_config: str | None = None

    @property
    def ssh_config(self) -> str | None:
        """The ssh config file in Nornir's configuration, for an SFTP store; None if it is the user's own."""
        return self._ssh_config

    def set_ssh_config(self, path: str) -> None:
        """Set that file while the settings are loaded. It is no field, because it is no variable of the inventory."""
        self._ssh_config = path
