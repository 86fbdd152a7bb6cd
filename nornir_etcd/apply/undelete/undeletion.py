"""The state that the parts of an `undelete` step share."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field

from nornir_etcd.apply.undelete.api import KubernetesClient
from nornir_etcd.model.objects import Body, ObjectId
from nornir_etcd.plan.undelete.item import UndeleteItem
from nornir_etcd.plan.undelete.managers import restored_managers

CONTROLLER_SECONDS = 30.0
"""The time to wait for a controller to notice an object."""


@dataclass
class Undeletion:
    """The working state of an `undelete` step. Items are updated in place, so a failed step still reports them all.

    Attributes:
        api: the client for the cluster's API server.
        items: the items by ID, in the order of creation.
        uids: the UIDs of the owners that exist, and of the objects that were created.
        check: a function that raises an error if the run is interrupted.
    """

    api: KubernetesClient
    items: dict[ObjectId, UndeleteItem] = field(repr=False)
    uids: dict[ObjectId, str] = field(repr=False)
    check: Callable[[], None]

    def with_state(self, *states: str) -> list[UndeleteItem]:
        """Return the items that have one of these states."""
        return [item for item in self.items.values() if item.state in states]

    def references(self, item: UndeleteItem) -> list[Body]:
        """Return the ownerReferences of an item, with the present UIDs."""
        return [{**reference, "uid": self.uids[owner]} for owner, reference in item.owners.items()]

    def managers(self, item: UndeleteItem, present: Body) -> list[Body]:
        """Return the managedFields of an item, with the present UIDs."""
        uids = {str(reference.get("uid")): self.uids[owner] for owner, reference in item.owners.items()}
        return restored_managers(item.managers, present, uids)

    def wait(self, url: str, is_ready: Callable[[Body], object], seconds: float = CONTROLLER_SECONDS) -> bool:
        """Poll an object or a list until `is_ready` accepts it; return False if the time runs out."""
        end = time.monotonic() + seconds
        while not is_ready(self.api.find(url) or {}):
            self.check()
            if time.monotonic() > end:
                return False
            time.sleep(0.2)
        return True
