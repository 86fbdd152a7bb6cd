"""The work of `init --from-ansible` and `init --to-verify`. Unlike a plain `init`, both need Nornir."""

from pathlib import Path

from nornir_etcd.ansible.members import GROUP, load_members
from nornir_etcd.ansible.nornir_inventory import inventory_files, omission_notes
from nornir_etcd.cli import prompts
from nornir_etcd.cli.interrupt import ignore_interrupts
from nornir_etcd.engine import verifier
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.spelling import use_option_names
from nornir_etcd.workspace import change_directory


def convert_ansible(inventories: list[Path], playbook: Path | None, group: str) -> tuple[dict[str, str], list[str]]:
    """Read Ansible inventories. Return the workspace files, and a line for each thing that was not converted."""
    with use_option_names({"group": "--group"}):
        members = load_members(inventories, playbook, group or GROUP, secrets=False)
    return inventory_files(members), omission_notes(members)


def copy_for_verify(directory: Path, config: Path) -> None:
    """Copy the files that `verify` needs from the workspace of `config` into `directory`, and print a summary."""
    nr = init_nornir(config, prompts.warn)
    with change_directory(config.parent):
        files, outside = verifier.read_verifier_files(Path(config.name), nr)
    with ignore_interrupts():
        verifier.write_verifier_workspace(directory, files)
    prompts.print_line(f"{directory}: copied {len(files)} files; the client key is the only private key")
    for path in outside:
        prompts.print_line(f"not copied, because it is outside this workspace: {path}")
