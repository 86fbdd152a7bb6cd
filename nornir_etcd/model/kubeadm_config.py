"""Changes etcd's image tag, endpoints and metrics in kubeadm's configuration, which is YAML in a ConfigMap. No I/O."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import yaml

from nornir_etcd.etcd.flags import knows_flag
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.metrics_urls import ALL, FLAG, LOOPBACK, metrics_address, metrics_urls
from nornir_etcd.settings import Settings
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.util import yaml_text

NAME = "kubeadm-config"
KEY = "ClusterConfiguration"
"""The configuration's key in the ConfigMap (cmd/kubeadm/app/constants/constants.go)."""


class _Argument(NamedTuple):
    """A flag in the `extraArgs` of a section."""

    section: tuple[str, ...]
    name: str


_SERVERS = _Argument(("apiServer",), "etcd-servers")
_METRICS = _Argument(("etcd", "local"), FLAG)


def with_image_tag(text: str, image: str) -> str:
    """Return the configuration with an image's tag as `etcd.local.imageTag`. Every other byte stays the same.

    Args:
        text: the configuration.
        image: etcd's image, with its tag.

    Raises:
        ValueError: etcd is not local to kubeadm, kubeadm could not start it with this tag, or the text has a form that
            cannot be edited; in one line.
    """
    name, _, tag = image.rpartition(":")
    document = yaml_text.compose(text)
    expected = yaml_text.strings(document)
    local = yaml_text.mapping_entry(document, "etcd", "local")
    if local is None or not isinstance(local[1], yaml.MappingNode):
        raise ValueError(f"{KEY} has no etcd.local")
    if expected["etcd"]["local"].get("imageTag") == tag:
        return text
    expected["etcd"]["local"]["imageTag"] = tag
    pulled = expected["etcd"]["local"].get("imageRepository") or expected.get("imageRepository")
    if pulled and name != f"{pulled}/etcd":
        raise ValueError(f"kubeadm would pull {pulled}/etcd:{tag}, and the members run {image}")
    if flag := _unknown_flag(str(expected.get("kubernetesVersion")), tag):
        raise ValueError(f"kubeadm {expected['kubernetesVersion']} passes --{flag}, which etcd {tag} does not know")
    return _edited(text, [_set_entry(text, local, "imageTag", tag)], expected)


def etcd_servers(text: str) -> list[str]:
    """Return the endpoints in `apiServer.extraArgs`; none if it has none, or cannot be read."""
    return [server for value in _values(text, _SERVERS) for server in value.split(",") if server]


def with_etcd_servers(text: str, servers: Sequence[str]) -> str:
    """Return the configuration with these endpoints in `apiServer.extraArgs`. Every other byte stays the same.

    Raises:
        ValueError: etcd is not local to kubeadm, or the text has a form that cannot be edited; in one line.
    """
    if yaml_text.mapping_entry(yaml_text.compose(text), "etcd", "external"):
        raise ValueError(f"{KEY} has etcd.external, so kubeadm takes the endpoints from there")
    if sorted(etcd_servers(text)) == sorted(servers):
        return text
    return _with_argument(text, _SERVERS, ",".join(servers))


def shared_metrics_address(members: Iterable[Settings]) -> str:
    """Return the address of the metrics that kubeadm can give to every host.

    Raises:
        ValueError: there is none; in one line.
    """
    address, *others = {metrics_address(settings) for settings in members}
    if not address and not others:
        raise ValueError("etcd_metrics_address is not set, so there is nothing to write")
    if others or not (address == ALL or is_loopback(address)):
        raise ValueError(f"{NAME} has one value for all hosts, so it cannot have an address of each host")
    return address


def with_metrics_address(text: str, address: str) -> str:
    """Return the configuration with an address for the metrics in `etcd.local.extraArgs`. Every other byte stays.

    Raises:
        ValueError: etcd is not local to kubeadm, or the text has a form that cannot be edited; in one line.
    """
    local = yaml_text.mapping_entry(yaml_text.compose(text), *_METRICS.section)
    if local is None or not isinstance(local[1], yaml.MappingNode):
        raise ValueError(f"{KEY} has no etcd.local")
    # Of a flag that is there several times, etcd takes the last. Without one, kubeadm sets loopback.
    *_, present = metrics_urls(LOOPBACK), *_values(text, _METRICS)
    urls = metrics_urls(address, present)
    return text if urls == present else _with_argument(text, _METRICS, urls)


def _values(text: str, argument: _Argument) -> list[str]:
    """Return the values of a flag; none if it is not there, or the text cannot be read."""
    try:
        section = yaml_text.strings(yaml_text.compose(text))
        for key in argument.section:
            section = section[key]
        arguments = section["extraArgs"]
        if isinstance(arguments, list):  # a flag may be there several times
            values = [each.get("value") for each in arguments if each["name"] == argument.name]
        else:
            values = [arguments[argument.name]]
    except yaml_text.BROKEN:
        return []
    return [value for value in values if value and isinstance(value, str)]


def _with_argument(text: str, argument: _Argument, value: str) -> str:
    """Return the configuration with one value for a flag. Only a section at the top may be missing."""
    document = yaml_text.compose(text)
    section = expected = yaml_text.strings(document)
    try:
        for key in argument.section:
            section[key] = section.get(key) or {}
            section = section[key]
        # A mapping up to v1beta3 (Kubernetes 1.30), then a list.
        if str(expected.get("apiVersion")).endswith(("v1beta2", "v1beta3")):
            section["extraArgs"] = {**(section.get("extraArgs") or {}), argument.name: value}
        else:
            section["extraArgs"] = _list_with(section.get("extraArgs") or [], argument.name, value)
    except yaml_text.BROKEN as error:
        raise ValueError(f"{'.'.join(argument.section)}.extraArgs in {KEY} is not as kubeadm writes it") from error
    return _edited(text, _argument_edits(text, document, argument, section["extraArgs"], value), expected)


def _list_with(arguments: list[dict[str, str]], name: str, value: str) -> list[dict[str, str]]:
    """Return the arguments with one entry for a flag: in the place of the first such entry, or at the end."""
    names = [argument["name"] for argument in arguments]
    others = [argument for argument in arguments if argument["name"] != name]
    at = names.index(name) if name in names else len(names)
    return [*others[:at], {"name": name, "value": value}, *others[at:]]


def _argument_edits(
    text: str, document: yaml.MappingNode, argument: _Argument, expected: object, value: str
) -> list[yaml_text.Edit]:
    """Return the edits that set a flag. If there are no arguments yet, the expected ones are written."""
    name = argument.name
    section = yaml_text.mapping_entry(document, *argument.section)
    if section is None:
        return [yaml_text.insert_section(text, document, argument.section[0], {"extraArgs": expected})]
    arguments = yaml_text.mapping_entry(section[1], "extraArgs")
    if arguments is None:
        return [yaml_text.insert_entries(text, section, {"extraArgs": expected})]
    node = arguments[1]
    if not yaml_text.strings(node):
        return [yaml_text.replace_value(text, node, expected)]
    if not isinstance(node, yaml.SequenceNode):
        return [_set_entry(text, arguments, name, value)]
    places = [at for at, item in enumerate(yaml_text.strings(node)) if item["name"] == name]
    if not places:
        return [yaml_text.append_mapping(text, node, {"name": name, "value": value})]
    first, *repeated = places
    present = yaml_text.mapping_entry(node.value[first], "value")
    if present is None:
        raise ValueError(f"{name} in {KEY} has no value")
    removals = [yaml_text.remove_later_item(text, node, at) for at in repeated]
    return [yaml_text.replace_value(text, present[1], value), *removals]


def _set_entry(text: str, mapping: tuple[yaml.Node, yaml.Node], key: str, value: str) -> yaml_text.Edit:
    if present := yaml_text.mapping_entry(mapping[1], key):
        return yaml_text.replace_value(text, present[1], value)
    return yaml_text.insert_entries(text, mapping, {key: value})


def _edited(text: str, edits: Sequence[yaml_text.Edit], expected: object) -> str:
    """Return the text with its edits, if it then has the expected content."""
    result = yaml_text.apply_edits(text, edits)
    try:
        content = yaml_text.strings(yaml_text.compose(result))
    except ValueError:  # the parser's message would be about a text that nobody has
        content = None
    yaml_text.require_expected(content, expected, f"a {KEY}")
    return result


def _unknown_flag(kubernetes: str, tag: str) -> str:
    """Return a flag that kubeadm always passes to etcd, and with which this release does not start; empty if none.

    kubeadm 1.34 and 1.35 choose flags by the tag (kubernetes#132838, kubernetes#135701).
    """
    version = version_or_none(kubernetes)
    etcd = version_or_none(tag)
    if version is None or etcd is None or version.minor in (34, 35):
        return ""
    flag = "watch-progress-notify-interval" if version.minor > 35 else "experimental-initial-corrupt-check"  # noqa: PLR2004
    return "" if knows_flag(etcd, flag) else flag
