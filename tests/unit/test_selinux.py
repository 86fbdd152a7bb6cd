"""SELinux without a kernel: reading denials, explaining a member that is down, and the type of a Pod."""

from __future__ import annotations

import json
import subprocess
from dataclasses import replace

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files.pod_edit import with_selinux_type
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.etcd.log import exit_reason
from nornir_etcd.model.new_definitions import adapt_to_host
from nornir_etcd.model.selinux import denial_fault, parse_denials
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.checks.seen import found, host
from tests.unit.program import ROOT

HOST = "master-1"
CONTEXTS = "scontext=system_u:system_r:dockerd_t:s0 tcontext=unconfined_u:object_r:var_lib_t:s0 tclass=dir"
MOUNT = 'comm="runc:[2:INIT]" path="/run/containerd/io.containerd.runtime.v2.task/k8s.io/1248/rootfs/var/lib/etcd"'
POD_LOGS = 'comm="containerd" name="pods"'


def record(time: float, fields: str = MOUNT, prefix: str = "type=AVC msg=") -> str:
    numbers = 'dev="ubda" ino=131202'
    return f"{prefix}audit({time:.3f}:325): avc:  denied  {{ mounton }} for  pid=3865 {fields} {numbers} {CONTEXTS}\n"


def test_a_denial_is_quoted_once_without_its_numbers() -> None:
    (denial,) = parse_denials(record(100) + record(100, prefix="[ 12.3] audit: type=1400 "))
    assert denial == (100, f'denied {{ mounton }} for comm="runc:[2:INIT]" path="/var/lib/etcd" {CONTEXTS}')


@given(st.lists(st.sampled_from([*record(1).split(" "), "audit(", "9" * 400, '"', "\n"]) | st.text()).map(" ".join))
def test_any_log_is_read(text: str) -> None:
    assert all("\n" not in denial.text for denial in parse_denials(text))


@pytest.mark.parametrize(
    ("time", "fields", "counts"),
    [
        (99, MOUNT, False),
        (500, MOUNT, True),
        (102, POD_LOGS, True),
        (500, POD_LOGS, False),
        (500, POD_LOGS.replace("pods", "lib"), True),
    ],
)
def test_only_a_denial_of_this_start_counts(time: int, fields: str, counts: bool) -> None:
    paths = deployed().state.member(HOST).paths
    assert (denial_fault(parse_denials(record(time, fields)), 100, paths) is not None) == counts


@pytest.mark.parametrize(
    ("log", "is_quoted"), [("StartError: mount: permission denied", True), ("flag provided but not defined: -x", False)]
)
def test_a_finding_quotes_the_denial_if_it_can_be_the_cause(log: str, is_quoted: bool) -> None:
    world = deployed()
    world.crash(world[1])
    host(world, HOST, has_selinux=True, denials=parse_denials(record(NOW.timestamp())))
    world.seen.crash_logs[HOST] = (log,)
    finding = found(world, "container.down")
    assert finding.message == Mentions(log)
    assert ("SELinux denied { mounton }" in finding.message, "restorecon" in finding.remedy) == (is_quoted, is_quoted)


@pytest.mark.parametrize("reason", ["StartError", "Error"])
def test_the_error_of_the_runtime_stands_for_the_log_of_a_container_that_never_ran(reason: str) -> None:
    inspected = json.loads((ROOT / "tests/data/crictl/inspect.json").read_text())
    inspected["status"] |= {"reason": reason, "message": f'{"failed to create task: " * 20}mounting "/a": denied'}
    crictl = 'crictl() { if [ "$1" = inspect ]; then printf "%s\\n" "$inspected"; else echo "panic: log"; fi; }'
    script = f"{crictl}\n{runtime('containerd').last_lines('abc', 5)}"
    environment = {"inspected": json.dumps(inspected, indent=2)}
    shown = subprocess.check_output(["/bin/sh", "-c", script], env=environment, text=True)  # noqa: S603 - our script
    assert exit_reason(shown.splitlines()).endswith('mounting "/a": denied' if reason == "StartError" else "log")


@pytest.mark.parametrize(
    ("situation", "has_selinux", "gets_type"),
    [
        ("new", True, True),
        ("changed", True, True),
        ("down", True, True),
        ("running", True, False),
        ("new", False, False),
        ("changed", False, False),
        ("typed", False, True),
        ("typed", True, True),
    ],
)
def test_a_pod_gets_its_type_only_if_it_starts_anyway(situation: str, has_selinux: bool, gets_type: bool) -> None:
    world = deployed()
    rendered = world[1].manifest
    typed = with_selinux_type(rendered, "spc_t")
    present = {"new": None, "changed": rendered.replace("cpu: 100m", "cpu: 1"), "typed": typed}
    world[1].manifest = present.get(situation, rendered)
    if situation == "down":
        world.crash(world[1])
    member = world.state.member(HOST)
    member = replace(member, host=replace(member.host, has_selinux=has_selinux))
    assert adapt_to_host(rendered, member) == (typed if gets_type else rendered)


@pytest.mark.parametrize("context", ["", "  securityContext:\n", "  securityContext: {runAsUser: 1}\n"])
def test_the_type_is_added_to_any_template_but_one_with_options(context: str) -> None:
    text = f"kind: Pod\nspec:\n{context}  containers:\n  - name: etcd\n"
    assert yaml.safe_load(with_selinux_type(text, "spc_t"))["spec"]["securityContext"]["seLinuxOptions"] == {
        "type": "spc_t"
    }
    own = f"{text}    securityContext: {{seLinuxOptions: {{type: etcd_t}}}}\n"
    assert with_selinux_type(own, "spc_t") == own
