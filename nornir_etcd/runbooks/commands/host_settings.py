"""The settings that apply to hosts, and where each comes from."""

import re
from collections.abc import Iterator, Mapping

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.engine.inventory import GROUP, check_selection, clusters_in, host_names, whole_inventory
from nornir_etcd.engine.inventory_files import FILES
from nornir_etcd.etcd_client.plugin import layered_variables
from nornir_etcd.report.table import Table
from nornir_etcd.settings.layers import DEFAULTS
from nornir_etcd.settings.load import NAMES, ROLE_DEFAULTS, WORKSPACE, check_hosts

COLUMNS = ("host", "setting", "value", "default", "source")
_FILE_OPTIONS = {"host": "host_file", "group": "group_file", "defaults": "defaults_file"}


def host_settings(nr: Nornir, *, hosts: object = None, overrides: Mapping[str, str] | None = None) -> Table:
    """Return each setting of each host that differs from the default, and the file or option that it comes from.

    No host is contacted.

    Args:
        nr: Nornir with the inventory; if it is filtered, its hosts are the selection.
        hosts: the hosts to select, as for `verify`. None: all.
        overrides: variables that override the inventory, by name.

    Raises:
        InventoryError: there is no such host, or the inventory has problems.
    """
    inventory = whole_inventory(nr)
    clusters_in(inventory, overrides)
    members = (name for name, host in nr.inventory.hosts.items() if host.has_parent_group(GROUP))
    names = host_names(members if hosts is None else hosts)
    check_selection(inventory, names)
    rows = (row for name in names for row in _rows(inventory.hosts[name], overrides or {}, nr.config))
    return Table("settings that differ from the defaults", COLUMNS, rows)


def _rows(host: Host, overrides: Mapping[str, str], config: Config) -> Iterator[tuple[object, ...]]:
    variables = layered_variables(host)
    folder = {name: value for name, value in host.defaults.data.items() if name == WORKSPACE}
    present = check_hosts([variables], overrides)[0][host.name]
    values = present.settings.model_dump(mode="json")
    bare = variables._replace(layers=(("", folder),))
    defaults = check_hosts([bare], {})[0][host.name].settings.model_dump(mode="json")
    differing = [name for name in NAMES if values[name] != defaults[name]]
    for name in differing:
        source = present.sources[name]
        if source in {"", DEFAULTS}:
            causes = [other for other in differing if other in re.findall(r"\w+", str(ROLE_DEFAULTS.get(name)))]
            source = f"follows {', '.join(causes) or 'other settings'}"
        yield host.name, name, values[name], defaults[name], _place(source, config)


def _place(layer: str, config: Config) -> str:
    """Return the file that has a layer of variables, with the layer's name. Other sources are returned as they are."""
    option = _FILE_OPTIONS.get(layer.partition(" ")[0])
    if option is None:
        return layer
    inventory = config.inventory
    file = inventory.options.get(option, FILES[option]) if inventory.plugin == "SimpleInventory" else inventory.plugin
    return f"{file}: {layer}"
