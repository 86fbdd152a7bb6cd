"""The work of `nornir-etcd init`."""

import shlex
from pathlib import Path

from nornir_etcd.backups.workspace_key import PRIVATE_KEY
from nornir_etcd.cli import prompts
from nornir_etcd.cli.interrupt import ignore_interrupts
from nornir_etcd.etcd.versions import oldest_advised_release
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.workspace import apply_update, create_workspace, is_workspace, plan_update


def init_workspace(
    directory: Path,
    *,
    from_ansible: list[Path] | None,
    group: str,
    playbook: Path | None,
    to_verify: bool,
    config: Path,
    yes: bool,
) -> None:
    """Create a workspace, update an existing workspace, or copy the files that `verify` needs."""
    with prompts.exit_on_error():
        if to_verify:
            from nornir_etcd.cli.handlers.init_sources import copy_for_verify  # noqa: PLC0415 - loads Nornir

            copy_for_verify(directory, config)
            return
        if is_workspace(directory) and not from_ansible:
            _update_workspace(directory, confirmed=yes)
            return
        files_of_ansible, not_converted = _files_from_ansible(from_ansible or [], playbook, group)
        with ignore_interrupts():
            create_workspace(directory, files_of_ansible)
    for line in not_converted:
        prompts.print_line(f"not carried over: {line}")
    for line in _next_steps(directory, is_imported=bool(files_of_ansible)):
        prompts.print_line(line)


def _next_steps(directory: Path, *, is_imported: bool) -> list[str]:
    """Return the instructions that `init` prints: how to get from a new workspace to a running cluster."""
    hosts = "Check the imported hosts in" if is_imported else "Enter your hosts in"
    return [
        f"Created the workspace {directory}. To get a running cluster:",
        "",
        f"1. cd {shlex.quote(str(directory))}",
        f"2. {hosts} inventory/hosts.yaml. Each needs a kubelet and",
        "   containerd or Docker. For hosts without these, set etcd_deploy_mode: systemd.",
        f"3. {'Check' if is_imported else 'Set'} the SSH user and key, etcd_version and the registry in",
        "   inventory/groups.yaml. The default registry is a private one. To use the",
        "   public registry of Kubernetes instead, set:",
        "     registry: registry.k8s.io",
        '     registry_project: ""',
        f"     etcd_version: {oldest_advised_release()}-0",
        "4. nornir-etcd hosts trust       # confirm the SSH keys of the hosts",
        "5. nornir-etcd deploy --dry-run  # check the hosts and show the plan",
        "6. nornir-etcd deploy            # create the cluster",
        "",
        f"Keep a copy of {PRIVATE_KEY} elsewhere: it decrypts the keys in backups.",
        "Runbooks are yours to edit. To run one: nornir-etcd run runbooks/deploy.py",
    ]


def _update_workspace(directory: Path, *, confirmed: bool) -> None:
    """List the files that this version would add to or update in a workspace, and write them if the user agrees."""
    offered = plan_update(directory)
    if not offered.new and not offered.updates:
        prompts.print_line(f"{directory}: this workspace has all files of this version")
        return
    for word, names in (("new", offered.new), ("update", offered.updates), ("keep", offered.kept)):
        for name in names:
            prompts.print_line(f"{word:8}{name}")
    if any(name.startswith("templates/") for name in offered.updates):
        prompts.print_line(
            "With new templates, the next deploy may restart members: deploy --dry-run shows what changes"
        )
    if not confirmed and not prompts.is_interactive():
        raise InventoryError(f"{directory}: nothing was changed, because there is no terminal to ask on; pass --yes")
    if confirmed or prompts.confirm("This adds what is new, and keeps your own changes."):
        with ignore_interrupts():
            apply_update(directory, offered)


def _files_from_ansible(inventories: list[Path], playbook: Path | None, group: str) -> tuple[dict[str, str], list[str]]:
    """Check the options for Ansible, and return the result of `convert_ansible`; nothing without --from-ansible."""
    if not inventories:
        if playbook or group:
            raise InventoryError(f"{'--playbook' if playbook else '--group'}: requires --from-ansible")
        return {}, []
    if playbook and group:
        raise InventoryError("--group: cannot be used with --playbook, whose plays name the group")
    from nornir_etcd.cli.handlers.init_sources import convert_ansible  # noqa: PLC0415 - loads Nornir

    return convert_ansible(inventories, playbook, group)
