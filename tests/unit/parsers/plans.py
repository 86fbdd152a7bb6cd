"""A host's answer on its whole way into plans and checks. If it is unclear, nothing is planned for that host.

Whether an answer is unclear is decided here, without the package's parsers: one of them might take it for clear.
"""

from __future__ import annotations

import json
import re
from functools import partial
from typing import TYPE_CHECKING, Any

import yaml

from nornir_etcd.model.definition import trusted_ca
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.yaml_text import LOADER, YAML_ERRORS
from tests.unit.observe.scripts.hosts import answer
from tests.unit.parsers.answers import PART_MUTATIONS, in_part
from tests.unit.parsers.mutations import as_file, as_text, cut
from tests.unit.parsers.reader import Reader
from tests.unit.parsers.scenes import HOST, WORK, scenes
from tests.unit.parsers.texts import PER_BYTE, POD_MUTATIONS, UNIT_MUTATIONS
from tests.unit.parsers.trees import of_json

if TYPE_CHECKING:
    from random import Random

    from nornir_etcd.model.observation import HostObservation
    from tests.unit.parsers.scenes import Scene

WHILE_RUNNING = ("certs renew", "maintain")
"""These work however etcd was started, so they need neither its runtime nor its definition. They stop no member."""
_CRI_STATES = ("CONTAINER_CREATED", "CONTAINER_RUNNING", "CONTAINER_EXITED", "CONTAINER_UNKNOWN")
_DOCKER_STATES = ("created", "running", "paused", "restarting", "removing", "exited", "dead")


def follow(scene: Scene, read: tuple[HostObservation, bool], chance: Random) -> None:
    """Plan one command with a host's answer, or run the checks."""
    host, is_unclear = read
    observation = scene.observation(host, is_silent=chance.randrange(4) == 0)
    if not is_unclear and chance.randrange(3) == 0:
        scene.verify(observation, chance)
        return
    work = chance.choice(("deploy", "deploy", "upgrade", *WORK))
    actions = [step.action for step in scene.plan(work, observation).steps if step.host == HOST]
    if work in WHILE_RUNNING and host.error is None:
        actions = [action for action in actions if action.touches in {"manifest", "data", "membership"}]
    changing = [action for action in actions if action.changes]
    assert not (is_unclear and changing), f"{work} plans {', '.join(changing)} after an unclear answer"


def _is_container(name: Any, identifier: Any, state: Any, states: tuple[str, ...]) -> bool:
    return isinstance(name, str) and (name != "etcd" or (isinstance(identifier, str) and state in states))


def _lists_containers(runtime: str, text: str) -> bool:
    """Whether an answer shows which containers are those of etcd, and whether they run."""
    try:
        if runtime == "containerd":
            rows = json.loads(text)["containers"]
            return isinstance(rows, list) and all(
                _is_container(
                    row["labels"]["io.kubernetes.container.name"], row.get("id"), row.get("state"), _CRI_STATES
                )
                for row in rows
            )
        if runtime == "docker":
            count, *rows = map(json.loads, filter(None, text.splitlines()))
            return count == len(rows) and all(
                _is_container(row["container"], row.get("id"), row.get("state"), _DOCKER_STATES) for row in rows
            )
    except ValueError, LookupError, TypeError, RecursionError:
        return False
    names = {line.partition("=")[0] for line in text.splitlines() if "=" in line}
    return {"InvocationID", "ActiveState", "SubState"} <= names


def _starts_etcd(scene: Scene, text: str) -> bool:
    """Whether a text has the least that a manifest or a unit of etcd needs."""
    if not scene.survey.paths.deploy_mode.is_run_by_kubelet:
        return "ExecStart" in text
    if re.search(r"[\[{:]\s?[\[{\"]\S{2000}|\*a, \*a|(- ){999}", text):  # loading it would take too long
        return True
    try:
        pod = yaml.load(text, LOADER)  # noqa: S506 - a safe loader
        return pod["kind"] == "Pod" and any(
            isinstance(container, dict) and container.get("name") == "etcd" for container in pod["spec"]["containers"]
        )
    except YAML_ERRORS:
        return False


def _follow_containers(scene: Scene, read: tuple[HostObservation, str], chance: Random) -> None:
    host, text = read
    is_unclear = isinstance(host.containers, Unknown) or not _lists_containers(scene.survey.runtime.name, text)
    follow(scene, (host, is_unclear), chance)


def _follow_definition(scene: Scene, read: tuple[HostObservation, str], chance: Random) -> None:
    host, text = read
    # What this program has written, it writes again from its template: that is how a damaged file is repaired.
    is_repaired = not scene.survey.paths.foreign and (not text or trusted_ca(text))
    follow(scene, (host, not is_repaired and not _starts_etcd(scene, text)), chance)


def _follow_survey(scene: Scene, host: HostObservation, chance: Random) -> None:
    path = scene.survey.paths.definition
    is_unread = host.has(path) and path not in host.texts
    is_unknown = any(isinstance(part, Unknown) for part in (host.error, host.containers, host.data))
    follow(scene, (host, is_unread or is_unknown), chance)


def _read(scene: Scene, name: str, content: bytes) -> tuple[HostObservation, str]:
    text = as_file(content) if name == scene.definition else as_text(content)
    return scene.read({name: (0, text, "")}), text


def _of_part(scene: Scene, name: str, mutations: Any, use: Any) -> Reader:
    sample = scene.parts[name][1].encode()
    return Reader([sample], mutations, partial(_read, scene, name), use=partial(use, scene), memory_per_byte=PER_BYTE)


def containers() -> list[Reader]:
    return [
        _of_part(
            scene,
            "containers",
            of_json() if scene.survey.paths.deploy_mode.is_run_by_kubelet else PART_MUTATIONS,
            _follow_containers,
        )
        for scene in scenes()
    ]


def manifests() -> list[Reader]:
    pods = [scene for scene in scenes() if scene.survey.paths.deploy_mode.is_run_by_kubelet]
    return [_of_part(scene, scene.definition, POD_MUTATIONS, _follow_definition) for scene in pods]


def units() -> list[Reader]:
    services = [scene for scene in scenes() if not scene.survey.paths.deploy_mode.is_run_by_kubelet]
    return [_of_part(scene, scene.definition, UNIT_MUTATIONS, _follow_definition) for scene in services]


def surveys() -> list[Reader]:
    return [
        Reader(
            [answer(scene.parts)],
            (cut, *[in_part(*scene.parts)] * 20),
            scene.parse,
            use=partial(_follow_survey, scene),
            memory_per_byte=PER_BYTE,
        )
        for scene in scenes()
    ]
