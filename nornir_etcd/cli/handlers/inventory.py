"""Loads the inventory for a command, and asks for the secrets that the inventory does not contain."""

import os
from pathlib import Path

from nornir.core import Nornir

from nornir_etcd.cli import prompts
from nornir_etcd.cli.options import split_pairs
from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.signers import passphrase
from nornir_etcd.ssh.passwords import prompted_sudo_password


def read_inventory(config: Path, settings: list[str] | None) -> tuple[Nornir, tuple[Cluster, ...]]:
    """Load Nornir and its clusters from the values of --config and --set.

    Raises:
        InventoryError: with every problem in the inventory.
    """
    nr = init_nornir(config, prompts.warn)
    return nr, clusters_in(nr.inventory, dict(split_pairs("--set", settings)))[0]


def ask_sudo_password() -> None:
    """Ask for the sudo password before the first connection. The answer takes precedence over the inventory.

    Raises:
        InventoryError: there is no terminal, or the answer is empty.
    """
    instead = "name an environment variable in etcd_sudo_password_env"
    password = prompts.ask("--ask-sudo-password", "password for sudo on the hosts", instead=instead)
    prompted_sudo_password[:] = [password]


def ask_ca_passphrase() -> None:
    """Ask twice for the passphrase of the CA key, because a typing error would lock the key of a new CA.

    The answer takes precedence over the settings.

    Raises:
        InventoryError: there is no terminal, the answer is empty, or the two answers differ.
    """
    instead = "name a file in etcd_ca_passphrase_file, or an environment variable in etcd_ca_passphrase_env"
    answer = prompts.ask("--ask-ca-passphrase", "passphrase of the CA's key", instead=instead, twice=True)
    passphrase.prompted_passphrase[:] = [os.fsencode(answer)]
