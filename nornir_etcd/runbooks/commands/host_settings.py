"""The settings that apply to hosts, and where each comes from."""

import re
from collections.abc import Iterator, Mapping

from nornir.core import Nornir
from nornir.core.configuration import Config

from nornir_etcd.engine.groups import member_hosts
from nornir_etcd.engine.inventory import check_selection, host_names, whole_inventory
from nornir_etcd.etcd_client.plugin import layered_variables
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.table import Table
from nornir_etcd.settings import Settings
from nornir_etcd.settings.layers import DEFAULTS
from nornir_etcd.settings.load import NAMES, ROLE_DEFAULTS, WORKSPACE, HostSettings, check_hosts
from nornir_etcd.settings.problems import problem_lines
from nornir_etcd.ssh.passwords import INVENTORY_FILES

COLUMNS = ("host", "setting", "value", "default", "source")
_FILE_OPTIONS = {"host": "host_file", "group": "group_file", "defaults": "defaults_file"}


def host_settings(nr: Nornir, *, hosts: object = None, overrides: Mapping[str, str] | None = None) -> Table:
    """Return each setting of each host that differs from the default, and the file or option that it comes from.

    No host is contacted. It also works if members disagree about a setting, which other commands refuse.

    Args:
        nr: Nornir with the inventory; if it is filtered, its hosts are the selection.
        hosts: the hosts to select, as for `verify`. None: all.
        overrides: variables that override the inventory, by name.

    Raises:
        InventoryError: there is no such host, or a selected host has an invalid setting.
    """
    inventory = whole_inventory(nr)
    names = host_names(member_hosts(nr.inventory) if hosts is None else hosts)
    check_selection(inventory, names)
    variables = [layered_variables(inventory.hosts[name]) for name in names]
    checked, problems = check_hosts(variables, overrides or {})
    if problems:
        raise InventoryError(*problem_lines(problems))
    folder = {name: value for name, value in inventory.defaults.data.items() if name == WORKSPACE}
    bare, _ = check_hosts([host._replace(layers=(("", folder),)) for host in variables], {})
    rows = (row for name in names for row in _rows(name, checked[name], bare[name].settings, nr.config))
    return Table("settings that differ from the defaults", COLUMNS, rows)


def _rows(host: str, present: HostSettings, bare: Settings, config: Config) -> Iterator[tuple[object, ...]]:
    """Yield the rows of a host. `bare` are the settings that it would have without any variable."""
    values = present.settings.model_dump(mode="json")
    defaults = bare.model_dump(mode="json")
    differing = [name for name in NAMES if values[name] != defaults[name]]
    for name in differing:
        source = present.sources[name]
        if source in {"", DEFAULTS}:
            causes = [other for other in differing if other in re.findall(r"\w+", str(ROLE_DEFAULTS.get(name)))]
            source = f"follows {', '.join(causes) or 'other settings'}"
        yield host, name, values[name], defaults[name], _place(source, config)


def _place(layer: str, config: Config) -> str:
    """Return the file that has a layer of variables, with the layer's name. Other sources are returned as they are."""
    option = _FILE_OPTIONS.get(layer.partition(" ")[0])
    if option is None:
        return layer
    inventory = config.inventory
    file = inventory.plugin
    if inventory.plugin == "SimpleInventory":
        file = inventory.options.get(option, INVENTORY_FILES[option])
    return f"{file}: {layer}"
