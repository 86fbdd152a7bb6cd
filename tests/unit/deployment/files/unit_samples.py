"""These samples are systemd units of etcd, as kubespray and people write them."""

from __future__ import annotations

KUBESPRAY = """\
### /etc/systemd/system/etcd.service
[Service]
Type=notify
EnvironmentFile=/etc/etcd.env
ExecStart=/usr/local/bin/etcd
Restart=always
### /etc/etcd.env
ETCD_DATA_DIR=/var/lib/etcd
ETCD_ELECTION_TIMEOUT=5000
ETCD_NAME=etcd1
ETCD_PROXY=off

# TLS settings
ETCD_TRUSTED_CA_FILE=/etc/ssl/etcd/ssl/ca.pem
ETCD_ENABLE_V2=true
ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True

# CLI settings
ETCDCTL_ENDPOINTS=https://127.0.0.1:2379
### /usr/local/bin/etcd
etcd Version: 3.5.16
"""
BY_HAND = """\
### /etc/systemd/system/etcd.service
[Service]
Environment=ETCD_ENABLE_V2=true
Environment="GOGC=80" ETCD_MAX_WALS=5 HOST=db1
ExecStart=-/usr/bin/etcd --name ${HOST} \\
  # where it is
  --data-dir=/var/lib/etcd \\
  --auto-tls \\
  --snapshot-count 10000
### /etc/systemd/system/etcd.service.d/10-quota.conf
[Service]
Environment='ETCD_QUOTA_BACKEND_BYTES=100'
### /usr/bin/etcd
etcd Version: 3.5.16
"""
DROP_IN = KUBESPRAY.replace(
    "### /etc/etcd.env\n",
    """\
### /etc/systemd/system/etcd.service.d/x.conf
[Service]
ExecStart=
ExecStart=/usr/local/bin/etcd --max-wals=7 $ARGS
### /etc/etcd.env
ARGS=--name x --pre-vote
""",
)
