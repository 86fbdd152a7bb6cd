"""Units, configuration files and manifests."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.config_edit import edited_config
from nornir_etcd.deployment.files.config_file import config_flags
from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.deployment.modes import mode_of_definition
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model import definition, kubeadm_config
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.observe.encryption import parse_output
from nornir_etcd.util import yaml_document
from tests.unit.builders import manifests
from tests.unit.deployment.files import config_samples, pod_samples, services, unit_samples
from tests.unit.parsers.mutations import as_file, of_text
from tests.unit.parsers.reader import Reader
from tests.unit.parsers.trees import of_yaml
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterable
    from random import Random

DATA = ROOT / "tests/data"
PER_BYTE = 1000
"""YAML has an object with two positions for each value, and `re` a state for each character that a group repeats.
Files of hosts have at most 256 KiB."""
IMAGE = "registry.example.com/etcd:3.6.1-0"
UNIT_MUTATIONS = of_text(
    (
        "$A",
        "${A}",
        "$$",
        "%i",
        "%H",
        "%z",
        "%%",
        "\\\n",
        "\\x0a",
        "\\u0000",
        " --",
        " -config-file ",
        "docker run ",
        "*",
    ),
    (
        *("ExecStart=", "ExecStart=-", 'ExecStart=""', "ExecStart=@/usr/bin/etcd", "ExecStart=/bin/sh -c etcd"),
        *("Environment=", "Environment=A=${A}${A} B", "EnvironmentFile=-/etc/*", "EnvironmentFile=/[", "A='a b'"),
        *("UnsetEnvironment=ETCD_NAME", "WorkingDirectory=~", "RootDirectory=/a", "### /etc/etcd.env", "### /", "\\"),
        *("ETCD_CONFIG_FILE=/etc/etcd.env", "# specifiers H", "etcd Version: \\1", "ETCD_LISTEN_PEER_URLS=http://["),
    ),
)
POD_MUTATIONS = of_yaml("$$", "$(A)", "--", "--name", "--config-file=/a", "sh", "-c", "etcd")
_CHANGES = (
    {"snapshot-count": "7"},
    {"name": "m$2 %", "max-wals": "7"},
    {"name": None, "snapshot-count": None},
    {"cert-file": "/a b", "peer-cert-file": None},
)
_KUBEADM_CONFIGS = (
    """\
apiServer:
  extraArgs:
    etcd-servers: https://a:2379
apiVersion: kubeadm.k8s.io/v1beta3
etcd:
  local:
    dataDir: /var/lib/etcd # here
imageRepository: registry.example.com
kubernetesVersion: v1.30.2
""",
    """\
apiServer: {}
etcd:
  local:
    extraArgs:
    - name: listen-metrics-urls
      value: http://127.0.0.1:2381
    imageTag: 3.5.21-0
kubernetesVersion: v1.33.1
""",
)
_ENCRYPTION = """\
1700000000
aa  -
bb  -

kind: EncryptionConfiguration
resources:
- resources: [secrets, "*.apps"]
  providers:
  - aescbc: {keys: [{name: new, secret: 0}, {name: old, secret: 1}]}
  - kms: {name: vault}
  - identity: {}
"""


def _encoded(texts: Iterable[str]) -> list[bytes]:
    return [text.encode() for text in texts]


def _short(content: bytes) -> bytes:
    """YAML parsers in Python are linear, but take many seconds for more under tracemalloc. See also test_limits.py."""
    return content[:10_000]


def _definition(content: bytes) -> str:
    """Read what the package reads of any definition, also of one that does not show its flags."""
    text = as_file(content)
    definition.image_of(text)
    definition.trusted_ca(text)
    definition.command_flags(text)
    return text


def _use_definition(text: str, chance: Random) -> None:
    form = mode_of_definition(text)
    definition.advertised_address(text)
    form.strict_flags(text)
    form.mounts(text)
    form.has_host_network(text)
    form.probed_hosts(text, 2381)
    changes = chance.choice(_CHANGES)
    try:
        after = form.edited(text, changes, IMAGE)
    except ValueError:
        return
    flags = definition.command_flags(after)
    assert all(flags.get(name) == value for name, value in changes.items() if value)
    definition.restart_diff(text, after, "/file")


def units() -> list[Reader]:
    own = manifests(etcd_deploy_mode="systemd")["master-1"]
    texts = (own, unit_samples.KUBESPRAY, unit_samples.BY_HAND, unit_samples.DROP_IN, *services.SHAPES.values())
    return [
        Reader(_encoded(texts), UNIT_MUTATIONS, _definition, (ValueError,), _use_definition, memory_per_byte=PER_BYTE)
    ]


def etcd_manifests() -> list[Reader]:
    samples = [manifests()["master-1"].encode(), *(path.read_bytes() for path in sorted(DATA.glob("kubeadm/*.yaml")))]
    return [Reader(samples, POD_MUTATIONS, _definition, (ValueError,), _use_definition)]


def apiserver_manifests() -> list[Reader]:
    def read(content: bytes) -> str:
        parse_apiserver(as_file(content))
        return as_file(content)

    def use(text: str, _chance: Random) -> None:
        with suppress(ValueError):
            parse_apiserver(edited_manifest(text, flags=pod_samples.FLAGS, annotations=pod_samples.TRUST))

    samples = _encoded((pod_samples.KUBEADM, pod_samples.ARGS, pod_samples.JSON))
    return [Reader(samples, POD_MUTATIONS, read, (ValueError,), use)]


def etcd_configurations() -> list[Reader]:
    def read(content: bytes) -> str:
        config_flags(as_file(content))
        return as_file(content)

    def use(text: str, chance: Random) -> None:
        with suppress(ValueError):
            edited_config(text, chance.choice(_CHANGES))

    samples = _encoded(config_samples.SHAPES.values())
    return [Reader(samples, of_yaml(), read, (ValueError,), use, _short, memory_per_byte=PER_BYTE)]


def kubeadm_configurations() -> list[Reader]:
    edits = (
        partial(kubeadm_config.with_image_tag, image=IMAGE),
        partial(kubeadm_config.with_etcd_servers, servers=["https://b:2379"]),
        partial(kubeadm_config.with_metrics_address, address="0.0.0.0"),  # noqa: S104 - written, not bound
    )
    samples = _encoded(_KUBEADM_CONFIGS)
    return [
        Reader(samples, of_yaml(), lambda content, edit=edit: edit(as_file(content)), (ValueError,)) for edit in edits
    ]


def encryption_configurations() -> list[Reader]:
    def use(parsed: tuple[dict, int], _chance: Random) -> None:
        for keys in parsed[0].values():
            assert all(key.label and key.encryption for key in keys)

    def mutated_outline(content: bytes, chance: Random) -> bytes:
        head, gap, outline = content.partition(b"\n\n")
        return head + gap + chance.choice(of_yaml())(outline, chance)

    mutations = (*of_text(), *[mutated_outline] * 18)
    return [
        Reader([_ENCRYPTION.encode()], mutations, parse_output, (ValueError,), use, _short, memory_per_byte=PER_BYTE)
    ]


def users_yaml() -> list[Reader]:
    def read(kind: str, content: bytes) -> object:
        return yaml_document.load(content, "file", kind)

    workspace = DATA / "releases/aa3f642/workspace"
    paths = (workspace / "config.yaml", workspace / "inventory/hosts.yaml", DATA / "ansible/playbook/etcd.yml")
    samples = [path.read_bytes() for path in paths]
    return [
        Reader(samples, of_yaml(), partial(read, kind), (InventoryError,), repair=_short, memory_per_byte=2 * PER_BYTE)
        for kind in ("safe", "rt")
    ]
