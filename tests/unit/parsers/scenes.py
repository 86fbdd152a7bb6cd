"""Clusters on which each changing command has work to do, and what the first of their hosts prints when it is read."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host, Hosts, Inventory

from nornir_etcd.apply.deployment.render import render_definitions
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.onset import with_onset
from nornir_etcd.deployment.modes import require_changeable
from nornir_etcd.engine.preflight import Preflight, run_preflight
from nornir_etcd.engine.situation import with_host_details
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.host import with_binary_as_image
from nornir_etcd.observe.scripts.survey import Survey
from nornir_etcd.report.authority import authority_report
from nornir_etcd.report.members import member_reports
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.outputs import RENDERERS
from nornir_etcd.unknown import Unknown
from tests.refusal_lines import as_lines
from tests.unit import commands
from tests.unit.builders import NOW, deployed, make_cluster, template_of
from tests.unit.checks.seen import check
from tests.unit.etcd.wal_files import wal
from tests.unit.observe.scripts.hosts import TOKEN, answer
from tests.unit.parsers.texts import DATA
from tests.unit.report import samples

if TYPE_CHECKING:
    from random import Random

    from nornir_etcd.model.observation import ClusterObservation, FileState, HostObservation
    from nornir_etcd.plan.desired import DesiredState
    from nornir_etcd.plan.step import Plan

HOST = "master-1"
Parts = dict[str, tuple[int, str, str]]
"""Exit code, stdout and stderr by the name of each part of a host's answer."""
WORK: dict[str, tuple[Any, dict[str, Any]]] = {
    "deploy": (commands.DEPLOY, {"etcd_snapshot_count": 5000}),
    "upgrade": (commands.UPGRADE, {"etcd_version": "3.5.31-0"}),
    "certs renew": (commands.command_of("certs_renew", force=True), {}),
    "certs rotate-ca": (commands.ROTATE, {"etcd_ca": "dedicated"}),
    "maintain": (commands.MAINTAIN, {}),
    "members apply": (commands.MEMBERS, {}),
    "apiservers": (commands.APISERVERS, {}),
}
"""Each command, and the change of the inventory that it is to carry out."""
_RELEASE = "3.5.30"
"""It defragments without a restart."""
_RUN = "019f5063bcf14d1ea1b6a0b5d6a1d3a7"
_SILENT = Unknown("no answer to the TCP connection within 3 s")


@dataclass(frozen=True)
class Scene:
    """A healthy cluster of three members with fragmented databases."""

    variables: tuple[tuple[str, Any], ...]

    @cached_property
    def world(self) -> Any:
        world = deployed(3, **dict(self.variables))
        for node in world.nodes.values():
            node.version = _RELEASE
        return world

    @cached_property
    def survey(self) -> Survey:
        member, *others = self.world.cluster.members
        peers = [other.address for other in others]
        return Survey(
            layout(member.settings), member.deploy_mode.runtime, TOKEN, member.address, peers, facts=Fact.HOST
        )

    @property
    def definition(self) -> str:
        """The name of the part with the manifest or the unit."""
        return f"text:{self.survey.paths.definition}"

    @cached_property
    def healthy(self) -> ClusterObservation:
        observation = self.world.observe()
        for name, endpoint in observation.endpoints.items():
            status = endpoint.status._replace(db_size=2**30, db_size_in_use=2**20)
            observation.endpoints[name] = endpoint._replace(status=status)
        return observation

    @cached_property
    def parts(self) -> Parts:
        host = self.healthy.hosts[HOST]
        outputs = _files(host) | _details(self.survey) | _runtime(host, self.survey, self.world[1].member.settings)
        outputs |= {f"text:{path}": text for path, text in host.texts.items()}
        absent = [path for path, state in host.files.items() if state.kind == "absent"]
        errors = "\n".join(f"stat: cannot statx '{path}': No such file or directory" for path in absent)
        return {name: (0, text, "") for name, text in outputs.items()} | {"stat": (1, outputs["stat"], errors)}

    def parse(self, stdout: bytes) -> HostObservation:
        seconds = NOW.timestamp()
        return with_binary_as_image(self.survey.parse(HOST, stdout, (seconds, seconds + 0.1)), self.world[1].member)

    def read(self, changed: Parts) -> HostObservation:
        """Return what is made of the host's answer, with other parts."""
        return self.parse(answer(self.parts | changed))

    def observation(self, host: HostObservation | None = None, *, is_silent: bool = False) -> ClusterObservation:
        """Return the cluster with this first host, whose member may not answer the controller."""
        endpoints = dict(self.healthy.endpoints)
        if is_silent:
            endpoints[HOST] = type(endpoints[HOST])(*[_SILENT] * 8)
        return replace(self.healthy, hosts=self.healthy.hosts | ({HOST: host} if host else {}), endpoints=endpoints)

    def _desired(self, work: str, observation: ClusterObservation) -> DesiredState:
        """Return what `engine.situation.desired_state` does."""
        command, changes = WORK[work]
        cluster = with_host_details(make_cluster(3, **dict(self.variables) | changes), observation)
        templates = {
            require_changeable(member.deploy_mode).template: template_of(member) for member in cluster.members[:1]
        }
        definitions, uneditable = render_definitions(_nornir(), cluster, templates, self.world.store, observation)
        desired = commands.desired_by(command, cluster, definitions, self.world.names, NOW)
        return desired._replace(uneditable=uneditable, names_version="etcd_version" in changes)

    def plan(self, work: str, observation: ClusterObservation) -> Plan:
        """Return the plan of a command after preflight."""
        command, _ = WORK[work]
        desired = self._desired(work, observation)
        planned = commands.plan_of(command, desired, observation, self.world.store)
        checked, _ = run_preflight(command.preflight or Preflight(), desired, observation, planned)
        if {refusal.code for refusal in checked.refusals} != {"ca.cannot_sign"}:  # it looks for the key on the disk
            planned = checked
        assert not (planned.refusals and planned.steps)
        assert all("\n" not in line for line in as_lines(planned.refusals)), planned.refusals
        return planned

    def verify(self, observation: ClusterObservation, chance: Random) -> None:
        """Run all checks, and write their report in one format."""
        desired = self._desired("maintain", observation)
        cluster = desired.cluster
        state = cluster_state(cluster, observation)
        authority = authority_report(cluster, self.world.store, observation)
        facts = ClusterFacts(state, {}, NOW, desired.definitions, authority, uneditable=desired.uneditable)
        findings = [with_onset(finding, state) for finding in check(facts)]
        members = member_reports(cluster, observation, changed=(), now=NOW)
        report = ClusterReport(name="example", outcome=Outcome.CHECKED, members=members, findings=findings)
        chance.choice(list(RENDERERS.values()))(samples.report("verify", report))


@cache
def _nornir() -> Nornir:
    return Nornir(Inventory(Hosts({f"master-{number}": Host(f"master-{number}") for number in (1, 2, 3)})), Config())


@cache
def scene(**variables: Any) -> Scene:
    return Scene((("etcd_version", f"{_RELEASE}-0"), *variables.items()))


def scenes() -> tuple[Scene, ...]:
    """Return one of each form, runtime and origin."""
    return (
        scene(),
        scene(etcd_deploy_mode="systemd"),
        scene(etcd_preset="kubeadm", container_runtime="docker"),
        scene(etcd_preset="found", etcd_deploy_mode="systemd"),
    )


def _lines(rows: Any) -> str:
    return "".join(f"{row}\n" for row in rows)


def _stat(path: str, state: FileState) -> str:
    kind = "directory" if state.kind == "directory" else "regular file"
    return f"{kind}|{state.mode:o}|{state.owner}|{state.size}|{state.mtime:.0f}|{path}"


def _files(host: HostObservation) -> dict[str, str]:
    """Return the parts of survey.sh about files."""
    present = {path: state for path, state in host.files.items() if state.kind != "absent"}
    head = wal(host.data.node_id, host.data.cluster_id).hex(" ")
    return {
        "stat": _lines(_stat(path, state) for path, state in present.items()),
        "above": _lines(("/etc/kubernetes/pki/etcd|/etc/kubernetes/pki/etcd", "/etc/kubernetes|755|0", "/etc|755|0")),
        "sums": _lines(f"{state.sha256}  {path}" for path, state in present.items() if state.sha256),
        "links": _lines(f"{path}|{state.target}" for path, state in present.items() if state.target),
        "data": "member\n",
        "guard": "snap\nwal\n",
        "wal": f" {head}\n",
        "former": f"{wal(7, 9).hex(' ')}\n",
        "owned": "0\n0\n",
        "beside": "",
        "packages": "/usr/bin/etcd|etcd-server\n",
    }


def _details(survey: Survey) -> dict[str, str]:
    """Return the parts about the machine and its network, with those of preflight.sh."""
    paths = survey.paths
    table = _lines(("Filesystem 1024-blocks Used", *["/dev/sda1 90000000 100 80000000 1% /"] * len(paths.volumes)))
    return {
        "clock": f"{NOW.timestamp():.0f}.01\n",
        "uid": "0\n",
        "user": "0\n",
        "hostname": f"{HOST}\n",
        "routes": _lines(f"{peer} dev eth0 src {survey.address} uid 0" for peer in survey.peers),
        "own": f"local {survey.address} dev lo src {survey.address} uid 0\n",
        "addresses": f"2: eth0    inet {survey.address}/24 scope global eth0\n",
        "tools": "",
        "sockets": "/run/containerd/containerd.sock\n/run/docker.sock\n",
        "volumes": _lines(f"{path}|yes|{path}" for path in paths.volumes) + table * 2,
        "mounts": "/dev/sda1 / ext4 rw,relatime 0 0\n",
        "leftovers": "20480\t/etc/kubernetes/tmp/kubeadm-backup-etcd-2026-01-02\n",
        "spare_files": f"open|db\nfile|8|512|1700000000|{paths.guard}/snap/db.tmp.1\n",
        "manifests": "file kube-scheduler.yaml\n",
        "kubelets": f"9|same|/var/lib/kubelet/config.yaml||{paths.manifests}\n",
        "boot": "systemd\nstarter kubelet.service|enabled|yes\nstarter etcd.service|enabled|yes\ndata ext4\n",
        "peers": _lines(f"{peer}|0|" for peer in survey.peers),
        "ended": f"{NOW.timestamp():.0f}.09\n",
    }


def _runtime(host: HostObservation, survey: Survey, settings: Any) -> dict[str, str]:
    """Return the parts about the running etcd. Those of runtimes are real answers, with this member's values."""
    name = survey.runtime.name
    image = settings.etcd_image
    digest = host.container.image_id
    created = host.container.created_ns
    if name == "containerd":
        listed = json.loads((DATA / "crictl/ps-all.json").read_text())
        listed["containers"][0] |= {"id": _RUN * 2, "imageRef": digest, "createdAt": str(created)}
        containers = json.dumps(listed, indent=2)
        images = json.dumps({"images": [{"id": digest, "repoTags": [image], "repoDigests": [f"{image}@{digest}"]}]})
        version = (DATA / "crictl/version.txt").read_text()
    elif name == "docker":
        listed = json.loads((DATA / "docker/containers-running.txt").read_text().splitlines()[1])
        listed |= {"id": _RUN * 2, "imageId": digest, "created": "2026-11-21T12:00:00Z"}
        containers = f"1\n{json.dumps(listed)}\n"
        repository, _, tag = image.rpartition(":")
        images = json.dumps({"Repository": repository, "Tag": tag, "ID": digest, "Digest": "<none>"})
        version = (DATA / "docker/version.json").read_text()
    else:
        run = {"NRestarts": 0, "ExecMainStartTimestamp": "Sat 2026-11-21 12:00:00 UTC", "InvocationID": _RUN}
        run |= {"ActiveState": "active", "SubState": "running", "MainPID": 7, "Program": digest, "Release": ""}
        containers = _lines(f"{key}={value}" for key, value in run.items()) + "\n### pods\n"
        images = f"{image} {digest}\n"
        version = "systemd 252 (252.36-1)\n"
    group = "system.slice/etcd.service" if name == "systemd" else f"kubepods/{_RUN * 2}"
    rest = "00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0"
    sockets = [f"   {inode}: 0B0200C0:{port:04X} {rest} {inode} 1" for inode, port in ((1, 2379), (2, 2380))]
    ports = _lines((*sockets, "socket 1 /proc/7/fd:", "socket 2 /proc/7/fd:", f"owner 7|0|etcd| 0::/{group}"))
    parts = {"containers": containers, "images": images, "runtime": version, "ports": ports}
    return parts | {"etcds": "/proc/7/comm:etcd\n", "processes": _process(host, survey)}


def _process(host: HostObservation, survey: Survey) -> str:
    form = require_changeable(survey.paths.deploy_mode)
    if form.is_run_by_kubelet and not survey.paths.foreign:
        return ""
    words = [f"word --{name}={value}" for name, value in form.flags(host.texts[survey.paths.definition]).items()]
    return _lines(("process 7", "program etcd", "directory /", "word etcd", *words))
