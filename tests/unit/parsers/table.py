"""The input that others wrote, and how many examples of each `make faults` tries. It imports nothing of the package."""

from typing import NamedTuple


class Parser(NamedTuple):
    """A row of the table.

    Attributes:
        kind: its group.
        name: what is read, and how far it is followed.
        examples: how many inputs are tried with TRIES=all.
        readers: the function in this folder that returns samples, mutations and entry points: see `reader.Reader`.
    """

    kind: str
    name: str
    examples: int
    readers: str


UNITS = "units and configuration files"
MANIFESTS = "manifests"
PAGES = "bbolt pages"
WAL = "WAL"
METRICS = "metrics"
LOGS = "logs"
RUNTIMES = "answers of crictl, Docker and systemd"
SCRIPTS = "answers of host scripts"
CERTIFICATES = "certificates"
ARCHIVES = "snapshots and archives"
REPORTS = "reports"

PARSERS = (
    Parser(UNITS, "a service with its drop-ins and variables, read and edited", 4000, "texts.units"),
    Parser(UNITS, "a service, into plans and checks", 250, "plans.units"),
    Parser(UNITS, "etcd's configuration file, read and edited", 600, "texts.etcd_configurations"),
    Parser(UNITS, "kubeadm's configuration, edited", 1000, "texts.kubeadm_configurations"),
    Parser(UNITS, "an API server's encryption configuration", 600, "texts.encryption_configurations"),
    Parser(UNITS, "YAML of a workspace or a playbook", 800, "texts.users_yaml"),
    Parser(MANIFESTS, "etcd's manifest, read and edited", 1200, "texts.etcd_manifests"),
    Parser(MANIFESTS, "an API server's manifest, read and edited", 1000, "texts.apiserver_manifests"),
    Parser(MANIFESTS, "etcd's manifest, into plans and checks", 400, "plans.manifests"),
    Parser(PAGES, "last entry and members in a member's database", 7000, "disks.members_disks"),
    Parser(PAGES, "a database, counted as by usage", 1000, "disks.counted_databases"),
    Parser(PAGES, "a database, searched as by undelete", 1000, "disks.searched_databases"),
    Parser(WAL, "the members in a raft snapshot and the log after it", 4000, "disks.memberships"),
    Parser(WAL, "the raft log in one or two files", 8000, "disks.wals"),
    Parser(METRICS, "a member's metrics, with percentiles", 10000, "members.scrapes"),
    Parser(METRICS, "a member's metrics, into checks", 250, "members.checked_scrapes"),
    Parser(LOGS, "etcd's log in each of its formats", 3000, "members.logs"),
    Parser(LOGS, "a host's sums of etcd's log", 3000, "members.log_digests"),
    Parser(LOGS, "etcd's log, into checks", 150, "members.checked_logs"),
    Parser(RUNTIMES, "containers, images and name from crictl", 17000, "answers.crictl"),
    Parser(RUNTIMES, "containers, images and name from Docker", 12000, "answers.docker"),
    Parser(RUNTIMES, "runs, releases and name from systemd", 10000, "answers.systemd"),
    Parser(RUNTIMES, "containers and runs, into plans and checks", 400, "plans.containers"),
    Parser(SCRIPTS, "the survey of a host", 2000, "answers.surveys"),
    Parser(SCRIPTS, "a host's details for preflight", 1000, "answers.host_details"),
    Parser(SCRIPTS, "a host's etcd processes", 4000, "answers.processes"),
    Parser(SCRIPTS, "what a host's kernel has counted", 1000, "answers.host_activity"),
    Parser(SCRIPTS, "a node, its Pods and disruption budgets from kubectl", 1000, "answers.kubectl"),
    Parser(SCRIPTS, "survey and details, into plans and checks", 400, "plans.surveys"),
    Parser(CERTIFICATES, "files with certificates and keys", 6000, "members.pem_files"),
    Parser(CERTIFICATES, "certificates on a host, into plans and checks", 200, "members.checked_certificates"),
    Parser(ARCHIVES, "a snapshot in tar, zip, gzip, bzip2, xz, zstd and age", 3000, "archives.packed_snapshots"),
    Parser(ARCHIVES, "manifest and proof of a backup", 1000, "archives.backup_manifests"),
    Parser(ARCHIVES, "the archive of a backup", 250, "archives.backup_archives"),
    Parser(ARCHIVES, "an archive of images", 1000, "archives.image_archives"),
    Parser(REPORTS, "a saved report", 1000, "reports.saved"),
    Parser(REPORTS, "a saved report, shown, compared and written in each format", 1000, "reports.rendered"),
)
