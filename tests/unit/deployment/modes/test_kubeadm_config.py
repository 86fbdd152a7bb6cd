"""kubeadm's configuration is changed in its text. Go reads it, and does not agree with PyYAML about every value."""

from __future__ import annotations

import re
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.model.kubeadm_config import etcd_servers, with_etcd_servers, with_image_tag
from tests.effort import examples

SERVERS = ["https://10.0.0.1:2379", "https://[fd00::2]:2379"]
LIST = ",".join(SERVERS)
IMAGE = "registry.k8s.io/etcd:3.6.17-0"
ONLY_GO_QUOTES = ['"1e-3"', '"1e3"', '"0o17"', '"y"', '"N"', '"089"', "'-.5'"]
"""Strings that PyYAML writes without quotes, and that Go then reads as numbers and booleans."""
ONLY_PYYAML_QUOTES = ["=", "<<", "2026-13-01", "0x_"]
"""Strings that PyYAML cannot load without quotes."""
SCALARS = st.sampled_from([*ONLY_GO_QUOTES, *ONLY_PYYAML_QUOTES, "a", "'it''s'", '"ü # \\u00e4"', '""'])
BLOCKS = st.sampled_from(["|\n{0}a\n{0}# b", ">-\n{0}a\n{0}b", "|+\n{0}a\n", "a\n{0}b", ""])
REFUSED = (
    r"(cannot (edit|add) |not valid YAML: |not a YAML |it has |\S+ in ClusterConfiguration|ClusterConfiguration).*"
)
COMMENTS = st.sampled_from(["", "  # stays"])
BETWEEN = st.sampled_from(["", "\n", "# stays\n"])


@st.composite
def arguments(draw: st.DrawFn, *, is_list: bool) -> str:
    """What follows `extraArgs:`, in one of the styles of YAML."""
    names = draw(st.lists(st.sampled_from(["etcd-servers", "goaway-chance", "v"]), unique=True))
    if not names:
        return draw(st.sampled_from(["", " null", " []" if is_list else " {}"])) + draw(COMMENTS) + "\n"
    if draw(st.booleans()):
        items = [
            f"{{name: {name}, value: {draw(SCALARS)}}}" if is_list else f"{name}: {draw(SCALARS)}" for name in names
        ]
        inner = ", ".join(items) + draw(st.sampled_from(["", ",", "\n    "]))
        return f" [{inner}]\n" if is_list else f" {{{inner}}}\n"
    indent = " " * draw(st.sampled_from([2, 4] if is_list else [4, 6]))
    text = draw(COMMENTS) + "\n"
    for name in names:
        value = draw(SCALARS.map(lambda scalar: f"{scalar} # stays") | SCALARS | BLOCKS).format(f"{indent}    ")
        entries = draw(st.permutations([f"name: {name}", f"value: {value}"]))
        text += f"{indent}- {entries[0]}\n{indent}  {entries[1]}\n" if is_list else f"{indent}{name}: {value}\n"
        text += draw(BETWEEN)
    return text


@st.composite
def configurations(draw: st.DrawFn) -> str:
    """A configuration as kubeadm or a person may have written it."""
    is_list = draw(st.booleans())
    names = f"  certSANs:\n  - {draw(SCALARS)}{draw(COMMENTS)}\n"
    extra = f"  extraArgs:{draw(arguments(is_list=is_list))}"
    full = [f"apiServer:\n{names}{extra}", f"apiServer:{draw(COMMENTS)}\n{extra}{names}", f'"apiServer":\n{extra}']
    little = ["", "apiServer: {}\n", "apiServer:  # stays\n", f"apiServer:\n{names}", "apiServer: {certSANs: ['y']}\n"]
    tag = draw(st.sampled_from(["", "    imageTag:\n", "    imageTag: 3.5\n", "    imageTag: >-\n      3.5.1-0\n"]))
    sections = [
        draw(st.sampled_from(full) | st.sampled_from(little)),
        f"apiVersion: kubeadm.k8s.io/{'v1beta4' if is_list else 'v1beta3'}\nkind: ClusterConfiguration\n",
        f"clusterName: {draw(SCALARS)}\n",
        f"etcd:\n  local:\n{tag}    dataDir: /var/lib/etcd\n",
    ]
    text = draw(st.sampled_from(["", "---\n", "# stays\n"])) + "".join(draw(st.permutations(sections)))
    return text.replace("\n", draw(st.sampled_from(["\n", "\r\n"])))


def content(text: str) -> Any:
    """Return a document without guessing any type."""
    return yaml.load(text, Loader=yaml.BaseLoader)  # noqa: S506 - it only makes strings


def replaced(before: str, after: str) -> str:
    """Return the part of a text from its first change to its last."""
    start = next((at for at, pair in enumerate(zip(before, after, strict=False)) if pair[0] != pair[1]), len(before))
    return next(before[start:end] for end in range(start, len(before) + 1) if after[start:].endswith(before[end:]))


def is_one_value(text: str) -> bool:
    """Return whether a part of a configuration has no key, no further item and no comment of these tests."""
    return not re.search(r":|,|- |stays", text)


@pytest.mark.costly
@examples(2500)
@given(configurations())
def test_only_the_entry_of_the_endpoints_changes(text: str) -> None:
    edited = with_etcd_servers(text, SERVERS)
    expected = content(text)
    section = expected["apiServer"] = expected.get("apiServer") or {}
    present = {} if section.get("extraArgs") == "null" else section.get("extraArgs") or {}
    if expected["apiVersion"].endswith("v1beta3"):
        section["extraArgs"] = present | {"etcd-servers": LIST}
    else:
        values = {argument["name"]: argument["value"] for argument in present} | {"etcd-servers": LIST}
        section["extraArgs"] = [{"name": name, "value": value} for name, value in values.items()]
    assert content(edited) == expected
    assert is_one_value(replaced(text, edited))
    assert etcd_servers(edited) == SERVERS
    assert with_etcd_servers(edited, SERVERS) == edited


@pytest.mark.costly
@examples(1000)
@given(configurations())
def test_only_the_entry_of_the_tag_changes(text: str) -> None:
    edited = with_image_tag(text, IMAGE)
    expected = content(text)
    expected["etcd"]["local"]["imageTag"] = "3.6.17-0"
    assert content(edited) == expected
    assert is_one_value(replaced(text, edited))


@pytest.mark.parametrize("value", [*ONLY_GO_QUOTES, *ONLY_PYYAML_QUOTES])
def test_the_endpoints_follow_the_arguments_that_kubeadm_has_written(value: str) -> None:
    head = f"apiServer:\n  extraArgs:\n  - name: goaway-chance\n    value: {value}\n"
    tail = "apiVersion: kubeadm.k8s.io/v1beta4\n"
    assert with_etcd_servers(head + tail, SERVERS) == f'{head}  - name: etcd-servers\n    value: "{LIST}"\n{tail}'
    assert (
        with_etcd_servers(tail + head.rstrip(), SERVERS) == f'{tail}{head}  - name: etcd-servers\n    value: "{LIST}"'
    )


def test_endpoints_in_several_entries_become_one() -> None:
    """An API server adds up the values of a flag that it gets several times."""
    entry = "  - name: {}\n    value: {}\n".format
    others = entry("v", '"2"')
    text = f"apiServer:\n  extraArgs:\n{entry('etcd-servers', 'https://old')}{others}{entry('etcd-servers', LIST)}"
    assert etcd_servers(text) == ["https://old", *SERVERS]
    assert (
        with_etcd_servers(text, SERVERS) == "apiServer:\n  extraArgs:\n" + entry("etcd-servers", f'"{LIST}"') + others
    )


@pytest.mark.parametrize("tag", ["1e3", "3.10", "0o17", "y"])
def test_a_tag_that_looks_like_a_number_has_quotes(tag: str) -> None:
    assert with_image_tag("etcd:\n  local:\n    imageTag: a\n", f"etcd:{tag}").endswith(f'imageTag: "{tag}"\n')


@pytest.mark.costly
@examples(2500)
@given(configurations(), st.integers(0, 400), st.sampled_from([*":-[]{},#&*?|>\"'\n\t ", "<<: ", "!!int ", "? [a]\n"]))
def test_a_damaged_configuration_is_edited_or_refused_in_one_line(text: str, at: int, damage: str) -> None:
    at %= len(text)
    damaged = text[:at] + damage + text[at:]
    for edit, written in (
        (lambda: with_etcd_servers(damaged, SERVERS), LIST),
        (lambda: with_image_tag(damaged, IMAGE), "3.6.17-0"),
    ):
        try:
            result = edit()
        except ValueError as error:
            result = str(error)
        assert f'"{written}"' in result or re.fullmatch(REFUSED, result)


def test_an_empty_annotation_of_a_manifest_gets_its_value() -> None:
    text = "kind: Pod\nmetadata:\n  annotations:\n    a/b:\nspec:\n  containers:\n  - name: etcd\n    command: [etcd]\n"
    assert edited_manifest(text, flags={}, annotations={"a/b": "1e3"}, name="etcd") == text.replace(
        "a/b:", 'a/b: "1e3"'
    )


A, B, C = (f"https://10.0.0.{number}:2379" for number in (1, 2, 3))
HTTP_A, HTTP_B = (url.replace("2379", "2382") for url in (A, B))


@pytest.mark.parametrize(
    ("endpoints", "http", "expected"),
    [
        ([A, B], [A, B], [A, C]),
        ([A, C], [A, B], [A, C]),
        ([A, B], [HTTP_A, HTTP_B], [HTTP_A]),
        ([A, B], [HTTP_B], [A, C]),
        ([A, B], ["https://lb:2382"], ["https://lb:2382"]),
    ],
    ids=["a copy", "an outdated copy", "own ports", "only the port of a former member", "a load balancer"],
)
@pytest.mark.parametrize("has_flag", [False, True])
def test_no_list_of_an_external_etcd_keeps_a_former_member(
    endpoints: list[str], http: list[str], expected: list[str], *, has_flag: bool
) -> None:
    flags = {"apiServer": {"extraArgs": [{"name": "etcd-servers", "value": ",".join(endpoints)}]}} if has_flag else {}
    text = yaml.safe_dump({"etcd": {"external": {"endpoints": endpoints, "httpEndpoints": http}}, **flags})
    edited = with_etcd_servers(text, [A, C])
    assert yaml.safe_load(edited)["etcd"]["external"] == {"endpoints": [A, C], "httpEndpoints": expected}
    assert (etcd_servers(edited), with_etcd_servers(edited, [A, C])) == ([A, C], edited)


def test_an_external_etcd_that_the_api_servers_do_not_use_is_left_alone() -> None:
    external = {"endpoints": ["https://lb:2379"], "httpEndpoints": ["https://lb:2379"]}
    flags = {"extraArgs": [{"name": "etcd-servers", "value": f"{A},{B}"}]}
    edited = with_etcd_servers(yaml.safe_dump({"apiServer": flags, "etcd": {"external": external}}), [A, C])
    assert yaml.safe_load(edited)["etcd"]["external"] == external
