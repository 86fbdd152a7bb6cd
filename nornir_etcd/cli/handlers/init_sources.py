"""The work of `init --from-ansible` and `init --to-verify`. Unlike a plain `init`, both need Nornir."""

from pathlib import Path

from nornir_etcd.ansible.members import GROUP, load_members
from nornir_etcd.ansible.nornir_inventory import inventory_files, left_out
from nornir_etcd.cli import prompts
from nornir_etcd.cli.interrupt import held
from nornir_etcd.engine import verifier
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.spelling import spelled_as_options
from nornir_etcd.workspace import working_in


def convert_ansible(inventories: list[Path], playbook: Path | None, group: str) -> tuple[dict[str, str], list[str]]:
    """Read Ansible inventories. Return the workspace files, and a line for each thing that was not converted."""
    with spelled_as_options({"group": "--group"}):
        members = load_members(inventories, playbook, group or GROUP, secrets=False)
    return inventory_files(members), left_out(members)


def copy_for_verify(directory: Path, config: Path) -> None:
    """Copy the files that `verify` needs from the workspace of `config` into `directory`, and print a summary."""
    nr = init_nornir(config, prompts.warn)
    with working_in(config.parent):
        files, outside = verifier.files_of(Path(config.name), nr)
    with held():
        verifier.write_verifier_workspace(directory, files)
    prompts.say(f"{directory}: copied {len(files)} files; the client key is the only private key")
    if logins := [host.name for host in nr.inventory.hosts.values() if host.password]:
        prompts.say(f"copied the inventory with its SSH passwords; use SSH keys instead ({', '.join(logins)})")
    for path in outside:
        prompts.say(f"not copied, because it is outside this workspace: {path}")
