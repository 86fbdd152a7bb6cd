"""The page of the variables, from `Settings` and the docstring of each of its fields."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Any, Final, get_args

import jinja2
from pydantic import BeforeValidator

from docs.generator.markdown import blocks, code, codes, table
from docs.generator.source import Docstring, attribute_docstrings, covering, sentence
from nornir_etcd.ansible_inventory import AnsibleInventory
from nornir_etcd.backups.files import ABANDONED_SECONDS
from nornir_etcd.engine.workers import WORKSPACE_VARIABLE
from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.etcd_client.connection import CONNECT_TIMEOUT_SECONDS, DEFAULT_TIMEOUT_SECONDS, EXTRAS
from nornir_etcd.lab import archives, debian
from nornir_etcd.lab.kubernetes import programs
from nornir_etcd.model.cluster import CLUSTER_WIDE_VARIABLES
from nornir_etcd.settings import HostVariables, Settings, addresses, backups, load_settings, values, waivers
from nornir_etcd.settings.load import MEMBER_GROUP, RENAMED_VARIABLES, WORKSPACE

INTRODUCTION: Final = """
# Settings

Set these variables under `data:` in the [inventory](../concepts/workspace.md). `--set NAME=VALUE` takes precedence over
a host, a host over its groups, and a group over `defaults.yaml`. A value can refer to other variables, as in
`"{{ ca_dir }}/etcd"`. [How to write values](values.md) shows the notation of sizes, durations and lists.

The controller is the machine that runs nornir-etcd. Paths on the controller are relative to the workspace. A variable
that is marked with † must have the same value on all members of a cluster.
"""
HOURLY: Final = Settings.model_fields["etcd_backup_keep_hourly"].default
RETENTION: Final = f"""
**These four variables delete backups, and they do so by default.** Whenever a backup is saved, the cluster's backups
that no rule keeps are deleted. This happens in `backup create`, in `nightly`, and in every other command that saves a
backup. `backup prune` deletes them without saving one, and `backup prune --dry-run` lists them.

- A backup stays if at least one of the four rules keeps it.
- Hours, days and weeks are those of UTC, and count only if they have a backup. So age alone deletes nothing.
- The oldest backup stays until every rule has its full number, such as 4 weeks for `etcd_backup_keep_weekly: 4`.
- The newest backup always stays, and so do the newest one that has passed a test restore, and the newest one that has
  failed since.
- The last backup before a change of etcd's release stays for a week, and until a later backup has passed its test
  restore while all members ran one release.
- If later backups [lack keys](../how-to/backup.md#backups-without-keys), the newest backup that has them stays.
- A backup that is dated in the future stays, and counts for no rule.
- If a new [lineage of backups](../how-to/backup.md#the-line-of-backups) has begun, each lineage is counted separately
  until you accept the new one.
- A backup with a damaged manifest stays. Files of an unfinished backup are deleted after
  {ABANDONED_SECONDS / 3600:.0f} hours.

The hourly rule counts the last hours that have a backup, however long ago. So with one backup each night, the default
of {HOURLY} keeps {HOURLY} nights. To keep a backup for good, copy its files out of the store.
"""

GROUPS: Final = {
    "Cluster and members": "deploy_name etcd_address etcd_member etcd_name etcd_initial_cluster*",
    "Release and image": "etcd_version registry* etcd_image container_runtime etcd_programs",
    "Deployment": "etcd_deploy_mode etcd_data_dir kube_base_dir etcd_*_path etcd_user etcd_free_*",
    "Flags of etcd": "etcd_quota_backend_bytes etcd_snapshot_count etcd_heartbeat_interval etcd_election_timeout "
    "etcd_tls_min_version etcd_metrics_address etcd_extra_args",
    "Certificates": "generate_certs_dir ca_dir etcd_ca etcd_extra_sans etcd_key_type etcd_cert_days etcd_ca_days "
    "etcd_renew_days etcd_ca_passphrase_* etcd_shared_ca_dir cert_signer cfssl_*",
    "API servers": "etcd_apiserver_*",
    "Backups": "etcd_backup_[!k]* etcd_rehearsal_host",
    "Which backups are deleted": "etcd_backup_keep_*",
    "Maintenance": "etcd_fragmentation_* etcd_compaction_revisions etcd_divert_clients",
    "Thresholds and waivers": "etcd_cert_* etcd_ca_* *_warning* etcd_metrics_window etcd_waivers",
    "Access and timeouts": "etcd_via etcd_sudo_password_env *_timeout etcd_restart_pause_ms",
    "Clusters that other tools built": "etcd_preset *_tls etcd_pki_dir etcd_server_* etcd_peer_* etcd_trusted_ca "
    "etcd_general_ca etcd_client_certificates",
}
"""The patterns of the variables under each heading. A variable is under the first one that matches."""
NOTES: Final = {
    "Which backups are deleted": RETENTION,
    "Thresholds and waivers": "[Findings](findings.md) shows which check uses each threshold.",
    "Clusters that other tools built": "[`adopt`](commands.md#adopt) sets these from what it finds on the hosts.",
}
TYPES: Final[dict[object, str]] = {
    values.simple_name: "name",
    values.node_path: "path on the host",
    values.node_paths: "list of paths on the host",
    values.controller_path: "path on the controller",
    values.environment_variable: "name",
    values.etcd_version: "image tag",
    values.plain_version: "version",
    values.extra_flags: "mapping",
    addresses.registry: "host or host:port",
    addresses.registry_project: "text",
    addresses.image: "image reference",
    addresses.initial_cluster: "NAME=URL,...",
    addresses.member_address: "IP address or DNS name",
    addresses.metrics_address: "`member`, `all` or IP address",
    addresses.subject_alternative_names: "list",
    backups.backup_location: "path on the controller, or URL",
    backups.store_url: "URL",
    backups.recipients: "list",
    backups.identity: "path on the controller",
    waivers.parse_waivers: "list of mappings",
}
"""What each validator accepts."""

OTHER_VARIABLES: Final = {
    "site": "The site of a cluster, from its first host. With `--dask`, the cluster runs on a worker that has the "
    "resource `site-NAME`. For a site from NetBox, its `slug` is used. See [workers](../how-to/workers.md).",
    "inventory_hostname": "The name of the host, as in Ansible. It is set for you, for use in other values.",
    MEMBER_GROUP: "The group whose hosts are members. Default: `etcd`. It is only read from the inventory's defaults. "
    "See [plugins](../python/plugins.md#use-your-own-group).",
    WORKSPACE: "The folder of the workspace. `load_workspace` sets it in the inventory's defaults.",
    **{name: f"The earlier name of `{today}`. It still works." for name, today in RENAMED_VARIABLES.items()},
}
SSH: Final = """
## SSH connection

nornir-etcd logs in like `ssh -p PORT -l USERNAME HOSTNAME`, with the `hostname`, `port`, `username` and `password` of
the Nornir host. `connection_options.netmiko` can override these four. Its `extras` take the options of netmiko, and are
merged from host, groups and defaults. As in Nornir, `secret` and `password` only count in the nearest of these that has
`extras`. These are the usual options:
"""
SSH_OPTIONS: Final = {
    "use_keys": "Log in with `key_file`.",
    "key_file": "The private key.",
    "passphrase": "The passphrase of that key.",
    "allow_agent": "Use the keys of your SSH agent.",
    "secret": "The sudo password, unless you pass `-K` or set `etcd_sudo_password_env`.",
    "ssh_config_file": "The ssh config to use instead of `~/.ssh/config`, for example for jump hosts.",
    "ssh_strict": "Refuse hosts whose key is unknown. This is on unless you set `false`.",
    "alt_host_keys": "Set it to `true` together with `alt_key_file`.",
    "alt_key_file": "The file with the host keys, instead of `~/.ssh/known_hosts`. `hosts trust` writes it.",
    "conn_timeout": "Seconds to wait for the connection.",
    "keepalive": "Seconds between keep-alive messages.",
}
ETCD: Final = """
## etcd connection

`connection_options.etcd.extras` configures the connection `etcd`. You need it only if the client certificate is not the
one in `generate_certs_dir`, or to open that connection yourself.
"""
ETCD_OPTIONS: Final = {
    "cacert": "The file with the CA certificates that verify the members.",
    "cert": "The client certificate. Set both `cert` and `key`, or neither.",
    "connect_timeout": f"Seconds for one attempt to connect. Default: {CONNECT_TIMEOUT_SECONDS:g}.",
    "key": "The private key of the client certificate.",
    "port": f"The client port. Default: {CLIENT_PORT}.",
    "server_name": "The name that the member's certificate must contain, if it is not the address.",
    "target": "A gRPC target to connect to instead of address and port, such as `unix:/run/tunnel.sock`.",
    "timeout": f"Seconds for a call of the client's own methods. Default: {DEFAULT_TIMEOUT_SECONDS:g}.",
    "tls": "As `etcd_client_tls`. `none` and `auto` take no files; the others require `cacert`.",
}
ANSIBLE: Final = """
## Ansible inventory plugin

The `options` of [`EtcdAnsibleInventory`](../how-to/ansible.md) in `config.yaml`:
"""
ENVIRONMENT: Final = {
    WORKSPACE_VARIABLE: "On a [Dask worker](../how-to/workers.md): its workspace, if the path is not the controller's.",
    "AWS_ACCESS_KEY_ID": "With `AWS_SECRET_ACCESS_KEY`: the credentials for an S3 store. All other sources of boto3 "
    "work too.",
    "AWS_CA_BUNDLE": "A file with the CA of an S3 store whose certificate this machine does not trust.",
    "AWS_DEFAULT_REGION": "The region of the S3 bucket.",
    "AZURE_STORAGE_ACCOUNT": "The storage account of an `az://` store. `AZURE_STORAGE_ACCOUNT_NAME` works too.",
    "AZURE_STORAGE_KEY": "The key of that account. `AZURE_STORAGE_ACCOUNT_KEY` works too.",
    "AZURE_STORAGE_SAS_TOKEN": "Instead of the key: a SAS token that allows reading, writing, deleting and listing.",
    "AZURE_STORAGE_CONNECTION_STRING": "The account and its credentials in one. Without a key, a token or this, all "
    "sources of Azure's `DefaultAzureCredential` work.",
    "GOOGLE_APPLICATION_CREDENTIALS": "A key file for a `gs://` store. All other sources of Google's Application "
    "Default Credentials work too.",
    "STORAGE_EMULATOR_HOST": "An emulator of Google Cloud Storage, if `etcd_backup_endpoint` is not set.",
    "GCSFS_NO_TELEMETRY": "Default: `true`, so that gcsfs sends no usage statistics.",
    "SSH_AUTH_SOCK": "Your SSH agent.",
    "SHELL": "The shell that runs a `ProxyCommand` of your ssh config.",
    "PATH": "Where `ssh`, `cfssl`, Ansible and the etcd for test restores are searched.",
    "TMPDIR": "The folder for temporary files, such as the database of a test restore.",
    "XDG_CACHE_HOME": "The folder of the [cache](host-files.md#on-the-controller). Default: `~/.cache`.",
    "XDG_CONFIG_HOME": "Where `--install-completion` writes for fish.",
    "XDG_DATA_HOME": "Where `--install-completion` writes for bash and zsh.",
    "ZDOTDIR": "The folder of the `.zshrc` that `--install-completion` extends.",
    "CI": "If it is `true`, runs ask no questions, as without a terminal. Confirm with options instead.",
    "COLUMNS": "The width of the printed report.",
    "GRPC_VERBOSITY": "The log level of gRPC. Default: `NONE`.",
    programs.FOLDER_VARIABLE: "For `lab up`: the same as `--kubernetes-from`.",
    archives.FOLDER_VARIABLE: "For `lab up`: the same as `--etcd-archives`.",
    debian.MIRROR_VARIABLE: "For `lab up`: the URL of a Debian mirror. Default: the one in apt's sources.",
}


def default_settings() -> Settings:
    """Return the settings of a host without variables."""
    return load_settings([HostVariables("HOST", "192.0.2.11", ())])[0]["HOST"]


def _grouped() -> dict[str, list[str]]:
    left = list(Settings.model_fields)
    groups: dict[str, list[str]] = {}
    for heading, patterns in GROUPS.items():
        for pattern in patterns.split():
            groups.setdefault(heading, []).extend(name for name in left if fnmatchcase(name, pattern))
            left = [name for name in left if name not in groups[heading]]
    if left:
        raise ValueError(f"{', '.join(left)}: add it to GROUPS in docs/generator/settings.py")
    return groups


def _type(name: str) -> str:
    field = Settings.model_fields[name]
    optional = [part for kind in get_args(field.annotation) for part in getattr(kind, "__metadata__", ())]
    validators = [part.func for part in (*field.metadata, *optional) if isinstance(part, BeforeValidator)]
    if not validators:
        return codes(get_args(field.annotation))
    return TYPES.get(validators[0]) or _range(**inspect.getclosurevars(validators[0]).nonlocals)


def _range(least: int, most: int, unit: str, **_: object) -> str:
    return f"{unit}, at least {least:,}" if most.bit_length() >= 63 else f"{unit}, {least:,} to {most:,}"  # noqa: PLR2004 - of an int64


def _default(name: str) -> str:
    field = Settings.model_fields[name]
    default: Any = field.default
    if field.is_required() or default is None:
        return ""
    if "preset ==" in str(default):
        return f"{_with_preset(default, 'cfssl')}; with kubeadm {_with_preset(default, 'kubeadm')}"
    if " if " in str(default):
        default = getattr(default_settings(), name)
    if _type(name).startswith("bytes"):
        return code(f"{default // 2**20}Mi" if default % 2**30 else f"{default // 2**30}Gi")
    return code("[]" if default == () else default)


def _with_preset(default: str, preset: str) -> str:
    """Return a default for one preset. Its references to other variables stay."""
    variables = {name: preset if name.endswith("_preset") else f"{{{{ {name} }}}}" for name in Settings.model_fields}
    return code(jinja2.Template(default).render(variables))


def _with_code(meaning: str) -> str:
    """Return a docstring with the names of variables and options as code."""
    return re.sub(r"`[^`]*`|(?<![\w-])(?:[a-z]+_[a-z_]+|--[a-z-]+)", lambda name: code(name[0].strip("`")), meaning)


def _variables() -> Iterator[str]:
    meanings = attribute_docstrings(Settings)
    for heading, names in _grouped().items():
        rows = [
            (
                code(name) + " †" * (name in CLUSTER_WIDE_VARIABLES),
                _type(name),
                _default(name),
                _with_code(meanings[name]),
            )
            for name in names
        ]
        yield from (f"## {heading}", NOTES.get(heading, ""), table(["variable", "type", "default", "meaning"], rows))


def _listed(first: str, meanings: dict[str, str]) -> str:
    return table([first, "meaning"], [(code(name), sentence(text)) for name, text in meanings.items()])


def page() -> str:
    """Return the page."""
    return blocks(
        INTRODUCTION,
        *_variables(),
        "## Other variables",
        "You can add variables of your own, for `--filter` and for templates. These have a meaning too:",
        _listed("variable", OTHER_VARIABLES),
        SSH,
        _listed("option", SSH_OPTIONS),
        ETCD,
        table(["option", "meaning"], covering(EXTRAS, ETCD_OPTIONS)),
        ANSIBLE,
        _listed("option", Docstring.of(AnsibleInventory).entries("Args")),
        "## Environment variables",
        "`etcd_sudo_password_env`, `etcd_ca_passphrase_env` and `--password-env` name other environment variables.",
        _listed("variable", ENVIRONMENT),
    )
