"""Changes etcd's image tag and endpoints in the configuration of kubeadm, which is YAML in a ConfigMap. No I/O."""

import copy
import re
from collections.abc import Sequence
from typing import Any

import yaml

from nornir_etcd.etcd.flags import knows_flag
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model import yaml_text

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
    before: dict[str, Any] = yaml.load(text, Loader=yaml_text.LOADER)  # noqa: S506 - a safe loader either way
    expected = copy.deepcopy(before)
    local = yaml_text.mapping_entry(document, "etcd", "local")
    if local is None or not isinstance(local[1], yaml.MappingNode):
        raise ValueError(f"expected etcd.local in {KEY}, found none")
    expected["etcd"]["local"]["imageTag"] = tag
    if expected == before:
        return text
    pulled = expected["etcd"]["local"].get("imageRepository") or expected.get("imageRepository")
    if pulled and name != f"{pulled}/etcd":
        raise ValueError(f"kubeadm would pull {pulled}/etcd:{tag}, and the members run {image}")
    if flag := _unknown_flag(str(expected.get("kubernetesVersion")), tag):
        raise ValueError(f"kubeadm {expected['kubernetesVersion']} passes --{flag}, which etcd {tag} does not know")
    present = yaml_text.mapping_entry(local[1], "imageTag")
    if present:
        edit = yaml_text.replace_scalar(present[1], tag)
    else:
        edit = yaml_text.insert_entries(text, local, {"imageTag": tag})
    result = yaml_text.apply_edits(text, [edit])
    content = yaml.load(result, Loader=yaml_text.LOADER)  # noqa: S506 - as above
    yaml_text.require_expected(content, expected, f"a {KEY}")
    return result


def etcd_servers(text: str) -> list[str]:
    """Return the endpoints in `apiServer.extraArgs`; none if it has none, or cannot be read."""
    try:
        yaml_text.compose(text)  # refuses aliases
        arguments = yaml.load(text, Loader=yaml_text.LOADER)["apiServer"]["extraArgs"]  # noqa: S506 - as above
        if isinstance(arguments, list):
            arguments = {argument["name"]: argument["value"] for argument in arguments}
        return list(filter(None, arguments[_SERVERS].split(",")))
    except yaml_text.BROKEN:
        return []


def with_etcd_servers(text: str, servers: Sequence[str]) -> str:
    """Return the configuration with these endpoints in `apiServer.extraArgs`. Only the section apiServer is rewritten.

    Raises:
        ValueError: etcd is not local to kubeadm, or the text has a form that cannot be edited; in one line.
    """
    document = yaml_text.compose(text)
    if yaml_text.mapping_entry(document, "etcd", "external"):
        raise ValueError(f"expected etcd.local in {KEY}, found etcd.external, which has the endpoints itself")
    if sorted(etcd_servers(text)) == sorted(servers):
        return text
    try:
        expected: dict[str, Any] = yaml.load(text, Loader=yaml_text.LOADER)  # noqa: S506 - as above
        section = expected["apiServer"] = expected.get("apiServer") or {}
        arguments, value = section.get("extraArgs"), ",".join(servers)
        # A mapping up to v1beta3 (Kubernetes 1.30), then a list.
        if str(expected.get("apiVersion")).endswith(("v1beta2", "v1beta3")):
            section["extraArgs"] = {**(arguments or {}), _SERVERS: value}
        else:
            others = [argument for argument in arguments or () if argument["name"] != _SERVERS]
            section["extraArgs"] = [*others, {"name": _SERVERS, "value": value}]
        written = yaml.safe_dump({"apiServer": section}, sort_keys=False, width=len(text) + len(value))
        # The section's key, and its indented lines.
        result, found = re.subn(r"(?m)^apiServer:.*(?:\n(?:#.*\n|\s*\n)*[ \t].*)*\n?", lambda _: written, text, count=1)
        result = result if found else written + text
        content = yaml.load(result, Loader=yaml_text.LOADER)  # noqa: S506 - as above
    except yaml_text.BROKEN as error:
        raise ValueError(f"expected apiServer.extraArgs in {KEY} as kubeadm writes it, found another form") from error
    yaml_text.require_expected(content, expected, f"a {KEY}")
    return result


def _unknown_flag(kubernetes: str, tag: str) -> str:
    """Return a flag that kubeadm always passes to etcd, and with which this release does not start; empty if none.

    kubeadm 1.34 and 1.35 choose flags by the tag (kubernetes#132838, kubernetes#135701).
    """
    version, etcd = version_or_none(kubernetes), version_or_none(tag)
    if version is None or etcd is None or version.minor in (34, 35):
        return ""
    flag = "watch-progress-notify-interval" if version.minor > 35 else "experimental-initial-corrupt-check"  # noqa: PLR2004
    return "" if knows_flag(etcd, flag) else flag
