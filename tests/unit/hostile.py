"""These helpers take a hostile answer of a host through parsing, planning, the checks and every report format."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.scripts.survey import Survey
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.report.authority import authority_report
from nornir_etcd.report.members import member_reports
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.outputs import RENDERERS
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW, World
from tests.unit.checks.seen import check
from tests.unit.commands import CERTS, DEPLOY, MEMBERS, UPGRADE, desired_by, plan_of
from tests.unit.observe.scripts.hosts import TOKEN, answer
from tests.unit.report import samples

if TYPE_CHECKING:
    from collections.abc import Mapping

    from nornir_etcd.model.observation import ClusterObservation, EndpointObservation, HostObservation
    from nornir_etcd.report.model import Report

USUAL = {"uid": (0, "0\n", ""), "clock": (0, "1\n", ""), "images": (0, "{}", ""), "ended": (0, "1\n", "")}
PARTS = (
    *("hostname", "stat", "sums", "links", "data", "guard", "wal", "owned", "routes", "own", "ports", "containers"),
    *("etcds", "tools", "runtime", "sockets", "kubelets", "manifests", "volumes", "mounts", "peers"),
)
SIZE = 600_000
CERTIFICATES = b"".join(make_authority("x", now=NOW).pem for _ in range(9)).decode()
"""All of one name, and none signed by another."""
LAUGHS = "a: &a [x, x]\n" + "".join(f"{b}: &{b} [{', '.join([f'*{a}'] * 9)}]\n" for a, b in pairwise("abcdefghijkl"))
BOMBS = {
    "aliases": LAUGHS + "kind: Pod\nspec: {containers: [{name: etcd, image: *l}]}\n",
    "marks": f"\n{TOKEN} begin x" * (SIZE // 25),
    "ends": f"\n{TOKEN} end x 0" * (SIZE // 25),
    "certificates": CERTIFICATES * (SIZE // len(CERTIFICATES)),
    **{repr(one): one * (SIZE // len(one)) for one in ("[", "{", "- ", "? ", "&a ", "-----BEGIN CERTIFICATE-----\n")},
    **{repr(one): one * (SIZE // len(one)) for one in ("open database ", 'rejected connection from "a" ', "# a\n")},
    **{
        repr(one): one * (SIZE // len(one))
        for one in ("|", "\n", " ", "/", "0", "1|", '{"a":', "=", ": ", " src a", "\\")
    },
}


def host(world: World, parts: Mapping[str, tuple[int, str, str]]) -> HostObservation:
    """Return what is made of a host's answer."""
    member = world[1].member
    peers = [one.address for one in world.cluster.members if one != member]
    used = runtime(member.settings.container_runtime)
    output = answer(USUAL | dict(parts))
    survey = Survey(layout(member.settings), used, TOKEN, peers=peers, facts=Fact.HOST)
    return survey.parse(member.name, output, (1.0, 2.0))


def hold(world: World, seen: HostObservation, endpoint: EndpointObservation | None = None) -> None:
    """Hold everything that is made of a cluster with such a host to be harmless."""
    observation = world.observe()
    observation.hosts[seen.host] = seen
    if endpoint is not None:
        observation.endpoints[seen.host] = endpoint
    refusals: list[str] = []
    for command in (DEPLOY, UPGRADE, CERTS, MEMBERS):
        expected = desired_by(command, world.cluster, world.expected, world.names, NOW)
        refusals += as_lines(plan_of(command, expected, observation, world.store).refusals)
    report = reported(world, observation, refusals)
    for form in RENDERERS.values():
        form(report)


def reported(world: World, observation: ClusterObservation, refusals: list[str]) -> Report:
    """Return the report of a verification, with what planning has refused besides."""
    told = authority_report(world.cluster, world.store, observation)
    found = list(check(ClusterFacts(cluster_state(world.cluster, observation), {}, NOW, world.expected, told)))
    members = member_reports(world.cluster, observation, changed=(), now=NOW)
    refused = {"refusals": refusals, "findings": found}
    return samples.report("verify", ClusterReport(name="x", outcome=Outcome.REFUSED, members=members, **refused))


def texts(world: World) -> tuple[str, ...]:
    """The names of the parts with files that are read whole."""
    return tuple(f"text:{path}" for path in layout(world[1].member.settings).texts)
