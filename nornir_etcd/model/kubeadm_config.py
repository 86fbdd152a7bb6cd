"""Changes etcd's image tag and endpoints in the configuration of kubeadm, which is YAML in a ConfigMap. No I/O."""

from collections.abc import Sequence

import yaml

from nornir_etcd.etcd.flags import knows_flag
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.texts import yaml_text

NAME = "kubeadm-config"
KEY = "ClusterConfiguration"
"""The configuration's key in the ConfigMap (cmd/kubeadm/app/constants/constants.go)."""
_SERVERS = "etcd-servers"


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
    try:
        arguments = yaml_text.strings(yaml_text.compose(text))["apiServer"]["extraArgs"]
        if isinstance(arguments, list):  # a flag that is there several times has all its values
            values = [argument.get("value") for argument in arguments if argument["name"] == _SERVERS]
        else:
            values = [arguments[_SERVERS]]
        return [server for value in values if value for server in value.split(",") if server]
    except yaml_text.BROKEN:
        return []


def with_etcd_servers(text: str, servers: Sequence[str]) -> str:
    """Return the configuration with these endpoints in `apiServer.extraArgs`. Every other byte stays the same.

    Raises:
        ValueError: etcd is not local to kubeadm, or the text has a form that cannot be edited; in one line.
    """
    document = yaml_text.compose(text)
    if yaml_text.mapping_entry(document, "etcd", "external"):
        raise ValueError(f"{KEY} has etcd.external, so kubeadm takes the endpoints from there")
    if sorted(etcd_servers(text)) == sorted(servers):
        return text
    expected = yaml_text.strings(document)
    value = ",".join(servers)
    try:
        section = expected["apiServer"] = expected.get("apiServer") or {}
        # A mapping up to v1beta3 (Kubernetes 1.30), then a list.
        if str(expected.get("apiVersion")).endswith(("v1beta2", "v1beta3")):
            section["extraArgs"] = {**(section.get("extraArgs") or {}), _SERVERS: value}
        else:
            section["extraArgs"] = _list_with_servers(section.get("extraArgs") or [], value)
    except yaml_text.BROKEN as error:
        raise ValueError(f"apiServer.extraArgs in {KEY} is not as kubeadm writes it") from error
    return _edited(text, _server_edits(text, document, section["extraArgs"], value), expected)


def _list_with_servers(arguments: list[dict[str, str]], value: str) -> list[dict[str, str]]:
    """Return the arguments with one entry for the endpoints: in the place of the first such entry, or at the end."""
    names = [argument["name"] for argument in arguments]
    others = [argument for argument in arguments if argument["name"] != _SERVERS]
    at = names.index(_SERVERS) if _SERVERS in names else len(names)
    return [*others[:at], {"name": _SERVERS, "value": value}, *others[at:]]


def _server_edits(text: str, document: yaml.MappingNode, expected: object, value: str) -> list[yaml_text.Edit]:
    """Return the edits that set the endpoints. If there are no arguments yet, the expected ones are written."""
    section = yaml_text.mapping_entry(document, "apiServer")
    if section is None:
        return [yaml_text.insert_section(text, document, "apiServer", {"extraArgs": expected})]
    arguments = yaml_text.mapping_entry(section[1], "extraArgs")
    if arguments is None:
        return [yaml_text.insert_entries(text, section, {"extraArgs": expected})]
    node = arguments[1]
    if not yaml_text.strings(node):
        return [yaml_text.replace_value(text, node, expected)]
    if not isinstance(node, yaml.SequenceNode):
        return [_set_entry(text, arguments, _SERVERS, value)]
    places = [at for at, item in enumerate(yaml_text.strings(node)) if item["name"] == _SERVERS]
    if not places:
        return [yaml_text.append_mapping(text, node, {"name": _SERVERS, "value": value})]
    first, *repeated = places
    present = yaml_text.mapping_entry(node.value[first], "value")
    if present is None:
        raise ValueError(f"{_SERVERS} in {KEY} has no value")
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
