"""These helpers build a host with variables in several layers, and load its settings."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings import HostVariables, Settings, load_settings

if TYPE_CHECKING:
    from collections.abc import Mapping


def host(name: str = "master-1", hostname: str | None = "192.0.2.11", **layers: Mapping[str, Any]) -> HostVariables:
    """Return a host with data in the layers own, group and defaults."""
    named = {"own": f"host {name}", "group": "group etcd", "defaults": "defaults"}
    return HostVariables(name, hostname, tuple((named[layer], layers.get(layer, {})) for layer in named))


def load(overrides: Mapping[str, str] | None = None, /, **data: Any) -> Settings:
    settings, warnings = load_settings([host(own=data)], overrides)
    assert warnings == ()
    return settings["master-1"]


def problems(overrides: Mapping[str, str] | None = None, /, **data: Any) -> tuple[str, ...]:
    with pytest.raises(InventoryError) as caught:
        load_settings([host(own=data)], overrides)
    assert all(line and "\n" not in line for line in caught.value.problems)
    return caught.value.problems
