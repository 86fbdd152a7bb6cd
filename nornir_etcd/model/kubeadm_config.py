"""Edits etcd's image tag, endpoints and metrics address in kubeadm's configuration, which is YAML in a ConfigMap."""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import yaml

from nornir_etcd.etcd.flags import knows_flag
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.metrics_urls import ALL_ADDRESSES, FLAG, LOOPBACK, metrics_address, metrics_urls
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
_ENCRYPTION = _Argument(("apiServer",), "encryption-provider-config")
_METRICS = _Argument(("etcd", "local"), FLAG)
_EXTERNAL = ("etcd", "external")
_ENDPOINTS = "endpoints"
_HTTP_ENDPOINTS = "httpEndpoints"
"""The URLs at which kubeadm's preflight asks an external etcd for its version. Each of them must answer.

From 1.35 on, kubeadm fills in a copy of the endpoints, and stores it (SetDefaults_ExternalEtcd in v1beta4/defaults.go).
"""


def with_image_tag(text: str, image: str) -> str:
    """Return the configuration with an image's tag as `etcd.local.imageTag`. Every other byte stays the same.

    Args:
        text: the configuration.
        image: etcd's image, with its tag.

    Raises:
        ValueError: etcd is not local to kubeadm, kubeadm could not start it with this tag, or the YAML syntax
            cannot be edited; in one line.
    """
    name, _, tag = image.rpartition(":")
    document = yaml_text.compose(text)
    expected = yaml_text.untyped_content(document)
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
    return _apply_checked_edits(text, [_set_entry(text, local, "imageTag", tag)], expected)


def image_tag(text: str) -> str:
    """Return `etcd.local.imageTag`; empty if there is none or the text is invalid."""
    tag = _value_at(text, "etcd", "local", "imageTag")
    return tag if isinstance(tag, str) else ""


def has_metrics_address(text: str) -> bool:
    """Whether the configuration has its own address for etcd's metrics."""
    return bool(_argument_values(text, _METRICS))


def etcd_servers(text: str) -> list[str]:
    """Return the endpoints that kubeadm gives API servers; empty if it chooses them itself, or the text is invalid.

    Those in `apiServer.extraArgs` take precedence over those of an external etcd.
    """
    servers = [server for value in _argument_values(text, _SERVERS) for server in value.split(",") if server]
    return servers or _external_urls(text, _ENDPOINTS)


def _external_urls(text: str, key: str) -> list[str]:
    urls = _value_at(text, *_EXTERNAL, key)
    return urls if isinstance(urls, list) and all(isinstance(url, str) for url in urls) else []


def with_etcd_servers(text: str, servers: Sequence[str]) -> str:
    """Return the configuration with these endpoints for the API servers. Every other byte stays the same.

    They go into `apiServer.extraArgs`, unless only `etcd.external.endpoints` has a list. The lists in `etcd.external`
    that repeat them change too, because kubeadm refuses to run if one of them has a member that is gone.

    Raises:
        ValueError: an external etcd has no endpoints, or the YAML syntax cannot be edited; in one line.
    """
    is_external = yaml_text.mapping_entry(yaml_text.compose(text), *_EXTERNAL)
    former = etcd_servers(text)
    if _argument_values(text, _SERVERS) or not is_external:
        text = text if sorted(former) == sorted(servers) else _with_argument(text, _SERVERS, ",".join(servers))
    elif not former:
        raise ValueError(f"{KEY} has etcd.external without a list of endpoints")
    if not former or set(_external_urls(text, _ENDPOINTS)) != set(former):
        return text
    text = _with_external_urls(text, _ENDPOINTS, servers)
    if http_urls := _external_urls(text, _HTTP_ENDPOINTS):
        return _with_external_urls(text, _HTTP_ENDPOINTS, _next_http_urls(http_urls, former, servers))
    return text


def _next_http_urls(http_urls: Sequence[str], former: Sequence[str], servers: Sequence[str]) -> Sequence[str]:
    """Return `httpEndpoints` for new endpoints. A copy of the endpoints follows them, even if it is outdated.

    A list of ports that only serve HTTP loses the hosts that have left. It gains none: their ports are not known.
    """
    if set(http_urls) & {*former, *servers}:
        return servers
    gone = {urlsplit(url).hostname for url in former} - {urlsplit(url).hostname for url in servers}
    return [url for url in http_urls if urlsplit(url).hostname not in gone] or servers


def _with_external_urls(text: str, key: str, urls: Sequence[str]) -> str:
    """Return the configuration with other URLs in a list that `etcd.external` already has."""
    if sorted(_external_urls(text, key)) == sorted(urls):
        return text
    document = yaml_text.compose(text)
    entry = yaml_text.mapping_entry(document, *_EXTERNAL, key)
    if entry is None or not isinstance(entry[1], yaml.SequenceNode):
        raise ValueError(f"etcd.external.{key} in {KEY} is not as kubeadm writes it")
    node = entry[1]
    expected = yaml_text.untyped_content(document)
    expected["etcd"]["external"][key] = list(urls)
    edits = [yaml_text.replace_value(text, item, url) for item, url in zip(node.value, urls, strict=False)]
    edits += [yaml_text.remove_later_item(text, node, index) for index in range(len(urls), len(node.value))]
    if added := urls[len(node.value) :]:
        edits.append(yaml_text.append_items(text, node, added))
    return _apply_checked_edits(text, edits, expected)


def shared_metrics_address(members: Iterable[Settings]) -> str:
    """Return the metrics address that all members share, because kubeadm has one configuration for all hosts.

    Raises:
        ValueError: the members share no such address; the message has one line.
    """
    address, *other_addresses = {metrics_address(settings) for settings in members}
    if not address and not other_addresses:
        raise ValueError("etcd_metrics_address is not set, so there is nothing to write")
    if other_addresses or not (address == ALL_ADDRESSES or is_loopback(address)):
        raise ValueError(f"{NAME} has one value for all hosts, so it cannot have an address of each host")
    return address


def with_metrics_address(text: str, address: str) -> str:
    """Return the configuration with an address for the metrics in `etcd.local.extraArgs`. Every other byte stays.

    Raises:
        ValueError: etcd is not local to kubeadm, or the YAML syntax cannot be edited; in one line.
    """
    local = yaml_text.mapping_entry(yaml_text.compose(text), *_METRICS.section)
    if local is None or not isinstance(local[1], yaml.MappingNode):
        raise ValueError(f"{KEY} has no etcd.local")
    # If the flag is repeated, etcd takes the last value. If it is missing, kubeadm sets loopback.
    *_, present = metrics_urls(LOOPBACK), *_argument_values(text, _METRICS)
    urls = metrics_urls(address, present)
    return text if urls == present else _with_argument(text, _METRICS, urls)


def with_encryption_config(text: str, path: str) -> str:
    """Return the configuration with this EncryptionConfiguration in `apiServer.extraArgs`. Every other byte stays.

    Raises:
        ValueError: the YAML syntax cannot be edited; in one line.
    """
    return text if _argument_values(text, _ENCRYPTION) == [path] else _with_argument(text, _ENCRYPTION, path)


def _value_at(text: str, *keys: str) -> Any:
    """Return the value under these nested keys; None if it is missing or the text is invalid."""
    try:
        value = yaml_text.untyped_content(yaml_text.compose(text))
        for key in keys:
            value = value[key]
    except yaml_text.YAML_ERRORS:
        return None
    return value


def _argument_values(text: str, argument: _Argument) -> list[str]:
    """Return all values of a flag in `extraArgs`; empty if the flag is missing or the text is invalid."""
    arguments = _value_at(text, *argument.section, "extraArgs")
    try:
        if isinstance(arguments, list):  # A list may repeat a flag.
            values = [entry.get("value") for entry in arguments if entry["name"] == argument.name]
        else:
            values = [arguments[argument.name]]
    except yaml_text.YAML_ERRORS:
        return []
    return [value for value in values if value and isinstance(value, str)]


def _with_argument(text: str, argument: _Argument, value: str) -> str:
    """Return the configuration with a flag in `extraArgs` set to `value`. Only a top-level section may be missing."""
    document = yaml_text.compose(text)
    section = expected = yaml_text.untyped_content(document)
    try:
        for key in argument.section:
            section[key] = section.get(key) or {}
            section = section[key]
        # `extraArgs` is a mapping up to v1beta3 (Kubernetes 1.30), and a list in later versions.
        if str(expected.get("apiVersion")).endswith(("v1beta2", "v1beta3")):
            section["extraArgs"] = {**(section.get("extraArgs") or {}), argument.name: value}
        else:
            section["extraArgs"] = _with_single_entry(section.get("extraArgs") or [], argument.name, value)
    except yaml_text.YAML_ERRORS as error:
        raise ValueError(f"{'.'.join(argument.section)}.extraArgs in {KEY} is not as kubeadm writes it") from error
    return _apply_checked_edits(text, _argument_edits(text, document, argument, section["extraArgs"], value), expected)


def _with_single_entry(arguments: list[dict[str, str]], name: str, value: str) -> list[dict[str, str]]:
    """Return an `extraArgs` list with exactly one entry for a flag: where it first occurred, or else at the end."""
    names = [argument["name"] for argument in arguments]
    remaining = [argument for argument in arguments if argument["name"] != name]
    index = names.index(name) if name in names else len(names)
    return [*remaining[:index], {"name": name, "value": value}, *remaining[index:]]


def _argument_edits(
    text: str, document: yaml.MappingNode, argument: _Argument, expected: object, value: str
) -> list[yaml_text.Edit]:
    """Return the edits that set a flag in `extraArgs`. If `extraArgs` is missing or empty, it becomes `expected`."""
    name = argument.name
    section = yaml_text.mapping_entry(document, *argument.section)
    if section is None:
        return [yaml_text.insert_section(text, document, argument.section[0], {"extraArgs": expected})]
    arguments = yaml_text.mapping_entry(section[1], "extraArgs")
    if arguments is None:
        return [yaml_text.insert_entries(text, section, {"extraArgs": expected})]
    node = arguments[1]
    if not yaml_text.untyped_content(node):
        return [yaml_text.replace_value(text, node, expected)]
    if not isinstance(node, yaml.SequenceNode):
        return [_set_entry(text, arguments, name, value)]
    places = [at for at, item in enumerate(yaml_text.untyped_content(node)) if item["name"] == name]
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


def _apply_checked_edits(text: str, edits: Sequence[yaml_text.Edit], expected: object) -> str:
    """Apply edits to the configuration, and raise ValueError unless the result parses to `expected`."""
    result = yaml_text.apply_edits(text, edits)
    try:
        content = yaml_text.untyped_content(yaml_text.compose(result))
    except ValueError:  # The parser's message would describe a text that the user has never seen.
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
