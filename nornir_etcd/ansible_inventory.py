"""The Nornir inventory plugin `EtcdAnsibleInventory`: reads the etcd members from an Ansible inventory."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir.core.inventory import Inventory

logger = logging.getLogger(__name__)


class AnsibleInventory:
    """Nornir inventory plugin. Its hosts are only the etcd members.

    Args:
        inventory: an INI or YAML inventory, a folder of several, or a list of these, as for `ansible -i`.
        group: the group that contains the members.
        playbook: a playbook whose variables also apply; its plays then determine the group.
    """

    def __init__(self, inventory: str | Sequence[str], group: str = "etcd", playbook: str | None = None) -> None:
        sources = [inventory] if isinstance(inventory, str) else inventory
        self._sources = [Path(source).expanduser() for source in sources]
        self._group = group
        self._playbook = Path(playbook).expanduser() if playbook else None

    def load(self) -> Inventory:
        """Return the inventory.

        Raises:
            InventoryError: with every problem in it.
        """
        # Nornir imports all inventory plugins at each start, also in programs that do not use this plugin. So the heavy
        # packages behind these modules, such as pydantic, are imported late.
        from nornir_etcd.ansible.members import load_members  # noqa: PLC0415
        from nornir_etcd.ansible.nornir_inventory import nornir_inventory  # noqa: PLC0415

        converted = load_members(self._sources, self._playbook, self._group)
        for note in converted.notes:
            logger.warning("not taken from Ansible's inventory: %s", note)
        return nornir_inventory(converted)
