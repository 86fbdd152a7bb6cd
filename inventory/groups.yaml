---
# Every host in this group is an etcd member. Hosts with the same deploy_name form one cluster.

etcd:
  username: root
  connection_options:
    netmiko:
      platform: linux
      extras:
        use_keys: true
        key_file: ~/.ssh/id_ed25519
        ssh_strict: true  # refuse hosts whose key is not in alt_key_file
        alt_host_keys: true
        alt_key_file: known_hosts  # created by `nornir-etcd hosts trust`
        # ssh_config_file: ssh_config  # instead of ~/.ssh/config
        # secret: ...  # sudo password, if needed; or set etcd_sudo_password_env in data, or pass --ask-sudo-password
    # Client certificate for etcd, if it is not the one that deploy keeps in generate_certs_dir.
    # etcd:
    #   extras: {cacert: ca.crt, cert: healthcheck-client.crt, key: healthcheck-client.key}
  data:
    deploy_name: example
    etcd_version: "3.5.37-0"  # newest 3.5 release in December 2026; the default is 3.5.16-0
    # A private registry. Replace it with yours, or use the public images of Kubernetes:
    #   registry: registry.k8s.io
    #   registry_project: ""
    registry: registry.ikubeops.local
    registry_project: ikubeops

    # Some other variables, with their defaults. Values can refer to other variables.
    # The manual lists all of them, in docs/reference/settings.md.
    # etcd_image: "{{ registry }}/{{ registry_project }}/etcd:{{ etcd_version }}"
    # etcd_data_dir: /var/lib/etcd
    # kube_base_dir: /etc/kubernetes
    # ca_dir: "{{ kube_base_dir }}/pki"
    # generate_certs_dir: "certs/{{ deploy_name }}"  # on this machine
    # container_runtime: containerd  # or docker
    # etcd_quota_backend_bytes: 2147483648
    # etcd_free_data_bytes: 536870912  # free space needed to start a member
    # etcd_heartbeat_interval: 100  # milliseconds
    # etcd_election_timeout: 1000  # milliseconds
    # etcd_tls_min_version: TLS1.2
    # etcd_metrics_address: null  # member, all or an IP address: where Prometheus can scrape port 2381
    # etcd_extra_args: {}  # more flags for etcd, such as {max-txn-ops: 256}
    # etcd_via: auto  # direct, ssh (through the host's SSH session), or auto: ssh if ports 2379 and 2380 do not answer
    # etcd_timeout: 3  # seconds to wait for an answer from a port or member
    # etcd_start_timeout: 300  # seconds to wait for a new container to start
    # etcd_health_timeout: 150  # seconds to wait for its member to become healthy
    # etcd_restart_pause_ms: 3000  # how long a restart keeps a static Pod's manifest away; 0: replace it in place
    # etcd_apiserver_endpoints: ask  # all: API servers on the hosts get all members; keep: never change their endpoints
    # etcd_apiserver_preset: "{{ etcd_preset }}"  # or kubeadm: file names of the API server's client certificate
    # etcd_extra_sans: []  # more IP addresses and DNS names for certificates, such as a load balancer's
    # etcd_cert_days: 365
    # etcd_renew_days: 30
    # etcd_ca_days: 3650
    # etcd_key_type: ecdsa-p256  # or rsa-2048, rsa-3072, rsa-4096
    # cert_signer: local  # or cfssl, from cfssl_dir on this machine or from PATH
    # etcd_ca_passphrase_file: null  # file with the passphrase of the CA key, 0600; or etcd_ca_passphrase_env

    # Backups.
    # etcd_backup_store: backups  # a folder on this machine, or a URL: s3://, az://, gs:// or sftp://
    # etcd_backup_recipients: []  # public keys (age1..., ssh-ed25519 ...) that also encrypt the database, with its Secrets
    # Each new backup deletes the older ones that none of these four rules keeps.
    # etcd_backup_keep_last: 7
    # etcd_backup_keep_hourly: 24  # the newest of each hour, for this many hours that have a backup
    # etcd_backup_keep_daily: 7
    # etcd_backup_keep_weekly: 4

    # Thresholds of verify (`nornir-etcd checks` prints them all).
    # etcd_cert_critical_days: 7
    # etcd_ca_warning_days: 365
    # etcd_ca_critical_days: 30

    # The tool that built the cluster. `nornir-etcd adopt` sets this for another tool's cluster, which keeps its files,
    # names and flags.
    # etcd_preset: cfssl
