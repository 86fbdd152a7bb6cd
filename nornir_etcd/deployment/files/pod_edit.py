"""Changes flags, annotations, the image and the SELinux type in the manifest of a static Pod.

Another tool owns the manifest (usually kubeadm), so nothing else in it changes.
"""

import copy
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

import yaml

from nornir_etcd.deployment.files.pod import command_and_args, find_container, find_flags, parse_pod
from nornir_etcd.util import yaml_text

Flags = Mapping[str, str | None]
"""New values by flag name without dashes. None removes the flag and its line."""


class _ArgumentChanges(NamedTuple):
    """How the arguments of a command change."""

    changed: dict[int, str]  # the new text of each changed argument, by its index
    added: list[str]
    removed: set[int]


def edited_manifest(
    text: str, *, flags: Flags, annotations: Mapping[str, str], image: str = "", name: str = "kube-apiserver"
) -> str:
    """Return the manifest with these flags, annotations and image. Every other byte stays the same.

    New flags are added after the last argument. The result is parsed again, to check that nothing else has changed.

    Args:
        text: the manifest.
        flags: see `Flags`.
        annotations: the annotations to set, by key.
        image: the container's new image; empty to keep the image.
        name: the name of the container, which must start a program with the same name.

    Raises:
        ValueError: the text has no such container, or its syntax cannot be edited; the message has one line.
    """
    before = parse_pod(text)
    expected = _expected_pod(before, name, flags, annotations, image)
    if expected == before:
        return text
    document = yaml_text.compose(text)
    node = _container_node(document, name)
    edits = [*_flag_edits(text, node, name, flags), *_annotation_edits(text, document, annotations)]
    present = yaml_text.mapping_entry(node, "image")
    if image and present and present[1].value != image:
        edits.append(yaml_text.replace_scalar(present[1], image))
    result = yaml_text.apply_edits(text, edits)
    yaml_text.require_expected(parse_pod(result), expected, "a manifest")
    return result


def with_selinux_type(text: str, selinux_type: str) -> str:
    """Return etcd's manifest with this SELinux type for its Pod, unless the Pod or its container already has options.

    Raises:
        ValueError: the text has no such container, or its syntax cannot be edited; the message has one line.
    """
    expected = copy.deepcopy(parse_pod(text))
    spec = expected["spec"]
    contexts = [part.get("securityContext") or {} for part in (spec, find_container(expected, "etcd"))]
    if any(not isinstance(context, dict) or "seLinuxOptions" in context for context in contexts):
        return text
    options = {"seLinuxOptions": {"type": selinux_type}}
    spec["securityContext"] = contexts[0] | options
    document = yaml_text.compose(text)
    context = yaml_text.mapping_entry(document, "spec", "securityContext")
    parent = context or yaml_text.mapping_entry(document, "spec")
    if parent is None:
        raise ValueError("cannot edit its spec: it comes from a YAML merge key")
    edit = yaml_text.insert_entries(text, parent, options if context else {"securityContext": options})
    result = yaml_text.apply_edits(text, [edit])
    yaml_text.require_expected(parse_pod(result), expected, "a manifest")
    return result


def _argument_changes(words: Sequence[str], program: str, flags: Flags) -> _ArgumentChanges:
    changes = _ArgumentChanges({}, [], set())
    for name, present in find_flags(words, flags, program).items():
        value = flags[name]
        if value is None:
            changes.removed.update(index for flag in present for index in range(flag.name_index, flag.value_index + 1))
            continue
        escaped = value.replace("$", "$$")
        if len(present) > 1:
            raise ValueError(f"cannot edit --{name}: it is set {len(present)} times")
        if not present:
            changes.added.append(f"--{name}={escaped}")
        elif present[0].value != value:
            changes.changed[present[0].value_index] = f"{present[0].head}{escaped}"
    return changes


def _expected_pod(
    manifest: dict[str, Any], name: str, flags: Flags, annotations: Mapping[str, str], image: str
) -> dict[str, Any]:
    """Return the parsed Pod that the edited manifest must be equal to."""
    expected = copy.deepcopy(manifest)
    edited_container = find_container(expected, name)
    words = command_and_args(edited_container)
    changed, added, removed = _argument_changes(words, name, flags)
    count = len(edited_container.get("command") or [])
    kept = [(index, changed.get(index, word)) for index, word in enumerate(words) if index not in removed]
    command = [word for index, word in kept if index < count]
    args = [word for index, word in kept if index >= count]
    (args or command).extend(added)
    lists = {"command": command, "args": args}
    edited_container |= {key: words for key, words in lists.items() if words or edited_container.get(key)}
    if image:
        edited_container["image"] = image
    if annotations:
        metadata = expected.get("metadata")
        if not isinstance(metadata, dict):
            raise ValueError("it has no metadata")
        present = metadata.get("annotations")
        if not isinstance(present, dict | None):
            raise ValueError("its annotations are not a mapping")
        metadata["annotations"] = {**(present or {}), **annotations}
    return expected


def _flag_edits(text: str, container_node: yaml.MappingNode, name: str, flags: Flags) -> Iterable[yaml_text.Edit]:
    pairs = filter(None, (yaml_text.mapping_entry(container_node, key) for key in ("command", "args")))
    lists = [node for _, node in pairs if isinstance(node, yaml.SequenceNode)]
    arguments = [(node, index) for node in lists for index in range(len(node.value))]
    changed, added, removed = _argument_changes([node.value[index].value for node, index in arguments], name, flags)
    for position, word in changed.items():
        node, index = arguments[position]
        yield yaml_text.replace_scalar(node.value[index], word, flow=bool(node.flow_style))
    for position in removed:
        yield yaml_text.remove_item(text, *arguments[position])
    if added:
        kept = [argument for position, argument in enumerate(arguments) if position not in removed]
        if not kept:
            raise ValueError("cannot replace all arguments of its container")
        yield yaml_text.append_items(text, kept[-1][0], added, after=kept[-1][1])


def _container_node(document: yaml.MappingNode, name: str) -> yaml.MappingNode:
    """Return the YAML node of a container that is known to exist. It has no node if a YAML merge key supplies it."""
    containers = yaml_text.mapping_entry(document, "spec", "containers")
    for node in containers[1].value if containers and isinstance(containers[1], yaml.SequenceNode) else ():
        pair = yaml_text.mapping_entry(node, "name")
        if pair and pair[1].value == name and isinstance(node, yaml.MappingNode):
            return node
    raise ValueError(f"cannot edit the container {name}: it comes from a YAML merge key")


def _annotation_edits(
    text: str, document: yaml.MappingNode, annotations: Mapping[str, str]
) -> Iterable[yaml_text.Edit]:
    metadata = yaml_text.mapping_entry(document, "metadata")
    if not annotations or metadata is None or not isinstance(metadata[1], yaml.MappingNode):
        return
    present = yaml_text.mapping_entry(metadata[1], "annotations")
    if present is None:
        yield yaml_text.insert_entries(text, metadata, {"annotations": annotations})
        return
    missing = {}
    for key, value in annotations.items():
        pair = yaml_text.mapping_entry(present[1], key)
        if pair is None:
            missing[key] = value
        elif pair[1].value != value or pair[1].tag != "tag:yaml.org,2002:str":
            yield yaml_text.replace_scalar(pair[1], value, flow=bool(getattr(present[1], "flow_style", False)))
    if missing:
        yield yaml_text.insert_entries(text, present, missing)
