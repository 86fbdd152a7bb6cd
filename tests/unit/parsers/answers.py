"""What runtimes and the scripts on hosts print, as far as its parsers take it."""

from __future__ import annotations

import gzip
from functools import partial
from typing import TYPE_CHECKING, Any

from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.systemd import Systemd
from nornir_etcd.model.node import parse_answer, parse_budgets, parse_node, parse_pods
from nornir_etcd.observe.activity.host.answer import parse_activity
from nornir_etcd.observe.scripts.answer import CommandOutput, HostOutput
from nornir_etcd.observe.scripts.processes import parse_processes
from nornir_etcd.plan.drain import pods_to_evict, why_not_back, why_not_drained
from tests.unit.deployment.runtimes.samples import RUN
from tests.unit.observe.kernel_files import MEMBER
from tests.unit.observe.scripts.hosts import TOKEN, answer, listing
from tests.unit.parsers.mutations import as_text, of_text, rough
from tests.unit.parsers.reader import Reader
from tests.unit.parsers.scenes import scenes
from tests.unit.parsers.texts import DATA, PER_BYTE
from tests.unit.parsers.trees import of_json

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random

    from nornir_etcd.deployment.runtimes import Runtime
    from nornir_etcd.observe.scripts.processes import ObservedProcess
    from tests.unit.parsers.reader import Mutation
    from tests.unit.parsers.scenes import Scene

PART_MUTATIONS = of_text(("|", "||", " ", "  ", "/", "..", "/proc/7", "etcd", "yes", "0A", "\nlater\n"), ("", " ", "|"))
DETAILS = (
    *("tools", "sockets", "volumes", "mounts", "leftovers", "spare_files", "manifests", "kubelets", "runtime"),
    *("boot", "peers", "ended"),
)
"""The parts of preflight.sh."""
_OF_JSON = 100
"""Bytes of memory for each byte: `[],` is a list."""


def _part(parse: Callable[[str], object], content: bytes) -> object:
    return HostOutput(part=CommandOutput(0, as_text(content), "")).read("part", parse)


def _recorded(*patterns: str) -> list[bytes]:
    return [path.read_bytes() for pattern in patterns for path in sorted(DATA.glob(pattern))]


def _of_a_runtime(used: Runtime, mutations: Sequence[Mutation], *samples: Sequence[bytes]) -> list[Reader]:
    """Return the readers of its containers, its images and its name."""

    def containers(text: str) -> None:
        for container in (*used.parse_containers(text), *used.parse_containers(text, "kube-apiserver")):
            assert container.id.replace("-", "").replace("_", "").replace(".", "").isalnum(), "it goes into commands"

    def images(text: str) -> None:
        assert used.parse_images(text).keys() == used.parse_digests(text).keys()

    return [
        Reader(valid, mutations, partial(_part, parse), memory_per_byte=_OF_JSON)
        for parse, valid in zip((containers, images, used.parse_name), samples, strict=True)
    ]


def crictl() -> list[Reader]:
    samples = (_recorded("crictl/ps-all*.json"), _recorded("crictl/images.json"), _recorded("crictl/version.txt"))
    return _of_a_runtime(runtime("containerd"), of_json(), *samples)


def docker() -> list[Reader]:
    samples = (_recorded("docker/containers-*"), _recorded("docker/images.txt"), _recorded("docker/version.json"))
    return _of_a_runtime(runtime("docker"), of_json(), *samples)


def kubectl() -> list[Reader]:
    def read(parse: Callable[[Any], Any], content: bytes) -> Any:
        return parse_answer(as_text(content), parse)

    def reader(name: str, parse: Callable[[Any], Any], use: Callable[[Any, Random], object]) -> Reader:
        samples = _recorded(f"kubernetes/{name}.json")
        return Reader(samples, of_json(), partial(read, parse), (ValueError,), use, memory_per_byte=_OF_JSON)

    valid_pods = read(parse_pods, *_recorded("kubernetes/pods.json"))
    valid_budgets = read(parse_budgets, *_recorded("kubernetes/budgets.json"))
    return [
        reader("node", parse_node, lambda node, _: (node.is_cordoned_by("patch"), why_not_back(node, ""))),
        reader("pods", parse_pods, lambda pods, _: why_not_drained(pods_to_evict(pods), valid_budgets, "")),
        reader("budgets", parse_budgets, lambda budgets, _: why_not_drained(valid_pods, budgets, "")),
    ]


def systemd() -> list[Reader]:
    runs = [RUN.format(*state).encode() for state in (("active", "running"), ("activating", "auto-restart"))]
    runs.append(runs[0] + (DATA / "crictl/ps-all.json").read_bytes().replace(b'"etcd"', b'"kube-apiserver"'))
    releases = [b"example.com/etcd:3.5.16-0 sha256:abc 111\netcd:3.5.30 222\n"]
    used = Systemd("etcd.service", runtime("containerd"))
    return _of_a_runtime(used, PART_MUTATIONS, runs, releases, [b"systemd 252 (252.36-1)\n"])


def host_activity() -> list[Reader]:
    def read(content: bytes) -> object:
        return parse_activity(as_text(content), 0.0, MEMBER.peers)

    mutations = of_text(("\t", "-", "/", "max"), ("tick\t1", "scan\t1", "block\tsys/block/sda/slaves/dm-0"))
    return [Reader(_recorded("host-activity.txt"), mutations, read, memory_per_byte=_OF_JSON)]


def processes() -> list[Reader]:
    mounts = (
        "own 1 0 0:9 / / rw - overlay overlay rw\nown 2 1 8:1 /var/lib/my\\040etcd /data rw - ext4 /dev/sda1 rw\n"
        "host 3 0 8:1 / / rw - ext4 /dev/sda1 rw\nnetwork own\n"
    )
    config = "directory /etc\nconfig name: a\nconfig client-transport-security:\nconfig   cert-file: a.crt\n"
    samples = (
        listing("--listen-peer-urls", "https://a:2380", "--cert-file=/a", "--key-file=b", more=mounts),
        listing("--config-file=etcd.yml", more=f"{config}starter etcd.service|enabled|yes\n"),
        listing(more="variable ETCD_NAME=a\ndirectory /\n") + listing("gateway"),
    )

    def use(running: list[ObservedProcess], _chance: Random) -> None:
        for process in running:
            assert process.label
            assert process.peer_urls
            process.credentials("", "peer-")

    mutations = of_text(
        ("\\000", "\\777", "--", "..", "/"), ("process 1", "word", "own 1 2 8:1 a b", "host 1 2 8:1 . .")
    )
    encoded = [sample.encode() for sample in samples]
    return [
        Reader(encoded, mutations, lambda content: parse_processes(as_text(content)), use=use, memory_per_byte=PER_BYTE)
    ]


def in_part(*names: str) -> Mutation:
    """Return the mutation of one of these parts of a host's answer: of its output, exit code or error."""

    def mutate(content: bytes, chance: Random) -> bytes:
        name = chance.choice(names)
        before, begin, rest = content.partition(f"\n{TOKEN} begin {name}\n".encode())
        output, end, after = rest.partition(f"\n{TOKEN} end {name} ".encode())
        if chance.randrange(8):
            return before + begin + chance.choice(PART_MUTATIONS)(output, chance) + end + after
        error = chance.choice(PART_MUTATIONS)(b"cannot open '/a': Input/output error", chance)
        return chance.choice((before + after, before + begin + output + end + b"1\n" + error + b"\n" + after))

    return mutate


def _survey(scene: Scene, names: Sequence[str], *further: Mutation) -> Reader:
    def read(content: bytes) -> object:
        host = scene.parse(content)
        return host.error or host

    return Reader([answer(scene.parts)], (*further, *[in_part(*names)] * 10), read, memory_per_byte=PER_BYTE)


def surveys() -> list[Reader]:
    def packed(content: bytes, chance: Random) -> bytes:
        compressed = gzip.compress(content, 1, mtime=0)
        return chance.choice((compressed, rough(compressed, chance)))

    return [_survey(scene, [name for name in scene.parts if name not in DETAILS], rough, packed) for scene in scenes()]


def host_details() -> list[Reader]:
    return [_survey(scene, DETAILS) for scene in scenes()]
