"""Converts the inventory's hosts to Settings, and reports all their problems."""

import posixpath
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import cache
from itertools import starmap
from typing import Any, NamedTuple, get_args, get_origin

from pydantic import ValidationError

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.settings import rules, values
from nornir_etcd.settings.backups import is_store_url
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.settings.layers import DEFAULTS, HostVariables, Variables, intended_variable, nearest_hint
from nornir_etcd.settings.problems import InvalidValue, VariableProblem, problem_lines, short_repr, shown_value

NAMES = tuple(Settings.model_fields)
MEMBER_GROUP = "nornir_etcd_group"
"""The key in the inventory's defaults that names the group of the members."""
_INVENTORY_ONLY = ("etcd_sudo_password_env", MEMBER_GROUP)
"""Variables that are needed to find a member, or to connect to its host. They are read unchanged from Nornir."""
RENAMED_VARIABLES = {"etcd_snapshot_dir": "etcd_backup_store", "etcd_snapshot_keep": "etcd_backup_keep_last"}
"""Variables that stored inventories may have, and their names today. Such a variable applies if today's is not set."""
WORKSPACE = "nornir_etcd_workspace"
"""The key in the inventory's defaults that holds the workspace's folder. The default is the working directory."""
SSH_CONFIG = "nornir_etcd_ssh_config"
"""The key in the inventory's defaults that holds `ssh.config_file` of Nornir's configuration, if that is set."""
CONTROLLER_PATHS = (
    "generate_certs_dir",
    "cfssl_dir",
    "etcd_programs",
    "etcd_ca_passphrase_file",
    "etcd_shared_ca_dir",
    "etcd_backup_store",
    "etcd_backup_identity",
)
ROLE_DEFAULTS = {
    name: field.default
    for name, field in Settings.model_fields.items()
    # A default of None is derived later, so other variables cannot refer to it.
    if not field.is_required() and field.default is not None
}
"""The default values of the variables, with their Jinja references not yet rendered."""


class HostSettings(NamedTuple):
    """The settings of one host and their problems.

    Args:
        settings: the final values; invalid variables have a placeholder.
        faulty: the invalid variables. Do not use their values for other checks.
        sources: the layer that sets each variable.
    """

    settings: Settings
    faulty: frozenset[str]
    sources: Mapping[str, str]
    problems: tuple[VariableProblem, ...]
    warnings: tuple[VariableProblem, ...]


class _SettingVariables(Variables):
    """Variables without the line breaks with which YAML ends a text in the style `>` or `|`. No setting has them."""

    def _render_value(self, value: Any, depth: int) -> Any:
        # A template's result may end with a line break too.
        return _without_final_breaks(super()._render_value(_without_final_breaks(value), depth))


def _without_final_breaks(value: Any) -> Any:
    return value.rstrip("\n") if isinstance(value, str) else value


def load_settings(
    hosts: Sequence[HostVariables], overrides: Mapping[str, str] | None = None
) -> tuple[dict[str, Settings], tuple[str, ...]]:
    """Return the settings of each host by name, and warnings.

    Args:
        hosts: the hosts with their variables, nearest layer first.
        overrides: values of --set, which take precedence on every host.

    Raises:
        InventoryError: with every problem, one line each.
    """
    checked, problems = check_hosts(hosts, overrides or {})
    if problems:
        raise InventoryError(*problem_lines(problems))
    warnings = [warning for host in checked.values() for warning in host.warnings]
    return {name: host.settings for name, host in checked.items()}, problem_lines(warnings)


def check_hosts(
    hosts: Sequence[HostVariables], overrides: Mapping[str, str]
) -> tuple[dict[str, HostSettings], list[VariableProblem]]:
    """Return the settings of each host, and the problems of all hosts."""
    checked = {host.name: _check_host(host, overrides) for host in hosts}
    problems = [*_override_problems(hosts, overrides), *(fault for host in checked.values() for fault in host.problems)]
    return checked, problems


def _override_problems(hosts: Sequence[HostVariables], overrides: Mapping[str, str]) -> Iterable[VariableProblem]:
    names = {name for host in hosts for _, data in _layers(host) for name in data}
    names |= {*NAMES, *RENAMED_VARIABLES, *_INVENTORY_ONLY}
    for name in overrides:
        if name not in names or intended_variable(name, NAMES):
            yield VariableProblem(argument("overrides"), name, f"no such variable{nearest_hint(name, NAMES)}")
        elif name in _INVENTORY_ONLY:
            yield VariableProblem(argument("overrides"), name, "it is only read from the inventory: set it there")


def _layers(host: HostVariables) -> list[tuple[str, Mapping[object, Any]]]:
    """Return a host's layers of variables, skipping any layer that is not a mapping.

    `registry_project:` without a value becomes an empty string, because Jinja would render it as "None".
    """
    return [
        (source, {**data, "registry_project": ""} if data.get("registry_project", "") is None else data)
        for source, data in host.layers
        if isinstance(data, Mapping)
    ]


def _check_host(host: HostVariables, overrides: Mapping[str, str]) -> HostSettings:
    # `inventory_hostname` is Ansible's variable for the host's name.
    facts = {"etcd_address": host.hostname or host.name, "inventory_hostname": host.name}
    layers: list[tuple[str, Mapping[Any, Any]]] = [(argument("overrides"), overrides), *_layers(host)]
    alias_layers = [
        (source, {current_name: f"{{{{ {name} }}}}"})
        for source, data in layers
        for name, current_name in RENAMED_VARIABLES.items()
        if name in data
    ]
    variables = _SettingVariables([*layers, *alias_layers, (DEFAULTS, ROLE_DEFAULTS)], facts)
    resolved = variables.resolve(NAMES)
    settings, errors = _validate(resolved)
    faults = dict(variables.problems)
    faults |= {
        name: error.message_for(_describe_value(name, resolved[name], variables)) for name, error in errors.items()
    }
    causes = {name: text for name, text in faults.items() if not _depends_on(errors.keys() - {name}, name, variables)}
    faulty = frozenset(name for name in NAMES if name in variables and name not in resolved) | errors.keys()

    def problem(name: str, text: str) -> VariableProblem:
        return VariableProblem(host.name, name, text, variables.source(name))

    conflicts = [problem(names[0], text) for names, text in rules.violations(settings) if faulty.isdisjoint(names)]
    advice = [problem(names[0], text) for names, text in rules.recommendations(settings) if faulty.isdisjoint(names)]
    problems = (
        *_host_problems(host),
        *starmap(problem, causes.items()),
        *conflicts,
        *_misspelling_problems(host, variables),
    )
    sources = {name: variables.source(name) for name in NAMES}
    if WORKSPACE in variables:
        settings = _anchor_paths(settings, str(variables.raw(WORKSPACE)))
    if SSH_CONFIG in variables:
        settings = settings.model_copy()
        settings.set_ssh_config(str(variables.raw(SSH_CONFIG)))
    return HostSettings(settings, faulty, sources, problems, tuple(advice))


def _anchor_paths(settings: Settings, folder: str) -> Settings:
    """Return a copy of the settings in which the controller's relative paths begin at `folder`."""
    paths = {name: path for name in CONTROLLER_PATHS if (path := getattr(settings, name)) and not is_store_url(path)}
    return settings.model_copy(update={name: posixpath.join(folder, path) for name, path in paths.items()})


def _host_problems(host: HostVariables) -> Iterable[VariableProblem]:
    try:
        values.member_name(host.name)
    except InvalidValue as error:
        yield VariableProblem(host.name, "name", error.message_for(short_repr(host.name)))
    for source, data in host.layers:
        if not isinstance(data, Mapping):
            yield VariableProblem(
                host.name, "data", f"expected a mapping of variables, found {short_repr(data)}", source
            )


def _validate(resolved: Mapping[str, Any]) -> tuple[Settings, dict[str, InvalidValue]]:
    """Validate the variables, and return the settings and the errors by name. Invalid values get a placeholder."""
    values = resolved if len(resolved) == len(NAMES) else {**_placeholders(), **resolved}
    try:
        return Settings.model_validate(values), {}
    except ValidationError as error:
        errors = {}
        for fault in error.errors(include_url=False):
            name = str(fault["loc"][0])
            choices = " or ".join(
                map(repr, get_args(Settings.model_fields[name].annotation))
            )  # the values of a Literal
            errors[name] = fault.get("ctx", {}).get("error") or InvalidValue(choices or fault["type"].partition("_")[0])
    return Settings.model_validate({**values, **{name: _placeholders()[name] for name in errors}}), errors


@cache
def _placeholders() -> dict[str, Any]:
    """Return a valid value for every variable: the default, or an address for documentation (RFC 5737)."""
    unset = {name: None for name, field in Settings.model_fields.items() if field.default is None}
    return Variables([(DEFAULTS, ROLE_DEFAULTS)], {"etcd_address": "192.0.2.1", **unset}).resolve(NAMES)


def _depends_on(invalid_names: AbstractSet[str], name: str, variables: Variables) -> bool:
    """Return whether a variable refers to an invalid variable, even indirectly. Only that cause is reported."""
    checked: set[str] = set()
    names = {name}
    while names:
        checked |= names
        names = {reference for name in names for reference in variables.references.get(name, ())} - checked
        if names & invalid_names:
            return True
    return False


def _describe_value(name: str, value: object, variables: Variables) -> str:
    """Return a variable's value for a message, with the template or fallback that produced it."""
    # In a list or a mapping, line breaks separate the items, and the error names the item that is wrong.
    may_have_lines = get_origin(Settings.model_fields[name].annotation) in {tuple, dict}
    shown = short_repr(value) if may_have_lines else shown_value(value)
    if variables.references.get(name):
        return f"{shown} from {short_repr(variables.raw(name))}"
    if name == "etcd_address" and not variables.source(name):
        return f"{shown} (the host's hostname, else its name)"
    return shown


def _misspelling_problems(host: HostVariables, variables: Variables) -> Iterable[VariableProblem]:
    references = frozenset[str]().union(*variables.references.values())
    for source, data in _layers(host):
        for name in data:
            if isinstance(name, str) and name not in references and (variable := intended_variable(name, NAMES)):
                yield VariableProblem(host.name, name, f"no such variable; nearest is {variable}", source)
