"""The sums of a real member's log, wherever and in whichever format it is written."""

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from nornir.core import Nornir

from nornir_etcd import clusters_in
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.model.activity.log import LogDigest
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.activity.log.answer import parse_digest
from nornir_etcd.observe.activity.log.read import digest_functions, read_log_digest
from nornir_etcd.observe.cluster import observe
from nornir_etcd.testing import lab_for_tests
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts
from tests.contract.releases import older_minor
from tests.lab.services import write_inventory
from tests.lab.workspace import ETCDCTL, Workspace
from tests.mentions import Mentions

pytestmark = pytest.mark.lab

NODE = "node-1"
DROP_IN = "/etc/systemd/system/etcd.service.d"
CLIENT = f'set -e; ctl() {{ {ETCDCTL} --command-timeout=60s --dial-timeout=60s "$@" >/dev/null; }}\n'
# The long key makes runtimes and the journal split the lines about it.
WORK = """
for n in 1 2; do yes hunter2 | head -c 700000 | ctl put /registry/pods/shop/p$n; done
ctl put "/long/$(yes k | head -n 60000 | tr -d '\\n')" hunter2
ctl get --prefix /registry/pods/
ctl defrag
ctl snapshot save /root/snapshot.db
sleep 1
"""


@contextmanager
def observed(workspace: Workspace) -> Iterator[tuple[Nornir, MemberState]]:
    nr = workspace.nornir()
    (cluster,), _ = clusters_in(nr.inventory)
    try:
        yield nr, cluster_state(cluster, observe(nr, cluster, Fact.HOST)).member(NODE)
    finally:
        nr.close_connections()


def read(workspace: Workspace, since: float, **overrides: str) -> Maybe[LogDigest]:
    with observed(workspace) as (nr, member):
        changed = replace(member, settings=member.settings.model_copy(update=overrides))
        return read_log_digest(nr.inventory.hosts[NODE], nr.config, changed, since=since, part_seconds=720)


def kinds(digest: LogDigest) -> Counter[str]:
    assert not isinstance(digest, Unknown), digest
    return Counter(row.kind for row in digest.events for _ in range(row.occurrences))


def assert_work_is_read(workspace: Workspace, **overrides: str) -> LogDigest:
    """The member must log every request as slow."""
    since = time.time()
    workspace.lab.run(NODE, CLIENT + WORK, timeout=120)
    digest = read(workspace, since, **overrides)
    expected = {"large_read": 1, "slow_write": 3, "defragmentation": 1, "snapshot": 1, "start": 0}
    assert {kind: kinds(digest)[kind] for kind in expected} == expected, digest
    rows = {row.kind: row for row in digest.events}
    assert (rows["large_read"].key, rows["large_read"].key_count) == ("/registry/pods/", 2)
    assert rows["snapshot"].size_bytes > rows["large_read"].size_bytes > 1_400_000
    assert rows["snapshot"].seconds > 0
    assert rows["defragmentation"].seconds > 0
    assert "hunter2" not in str(digest)
    return digest


def restart_with(workspace: Workspace, *lines: str) -> None:
    common = ("[Service]", "LogsDirectory=etcd", "Environment=ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION=1ns")
    text = "\n".join([*common, "Environment=TZ=Asia/Kolkata", *lines])
    restart = "systemctl daemon-reload; systemctl reset-failed; systemctl restart etcd"
    workspace.lab.run(NODE, f"mkdir -p {DROP_IN}; echo '{text}' >{DROP_IN}/log.conf; {restart}", timeout=90)


@pytest.mark.parametrize(("runtime", "is_older"), [("containerd", False), ("containerd", True), ("docker", False)])
def test_the_log_of_a_pod_is_read_across_a_restart(tmp_path: Path, runtime: str, *, is_older: bool) -> None:
    with lab_for_tests("-log", hosts=1, docker=int(runtime == "docker")) as lab:
        workspace = Workspace(lab, tmp_path)
        flags = {"experimental-warning-apply-duration": "1ns"}
        version = older_minor() if is_older else DEFAULT_VERSION
        workspace.inventory(data={"etcd_version": version, "etcd_extra_args": flags, "container_runtime": runtime})
        workspace.deploy()
        assert assert_work_is_read(workspace).unread == ()
        with observed(workspace) as (_, member):
            lab.run(NODE, f"{load_scripts(*IDENTITY)}\nkill -KILL $({member.paths.find_member}) && sleep 1")
        lab.run(NODE, f"{CLIENT}ctl get a", timeout=90)
        digest = read(workspace, time.time() - 86400)
        assert [kinds(digest)[kind] for kind in ("start", "election", "large_read")] == [2, 2, 1]
        assert digest.unread == ()
        if runtime == "docker":
            assert_another_logging_driver_is_read(workspace, member.settings.etcd_image)


def assert_another_logging_driver_is_read(workspace: Workspace, image: str) -> None:
    since = time.time()
    start = f"docker run -d --name other --network none --log-driver local --entrypoint etcd {image}"
    workspace.lab.run(NODE, f"{start} && until docker logs other 2>&1 | grep -q 'ready to serve'; do sleep 1; done")
    scripts = [
        f"{digest_functions(since, 60, 20)}\n{setup}\ndigest send_docker other" for setup in ("", "docker_lines=3")
    ]
    whole, end = (parse_digest(workspace.lab.run(NODE, script).stdout.encode(), since, 0) for script in scripts)
    assert (kinds(whole)["election"], whole.unread) == (1, ())
    assert end.unread == (Mentions("json-file"),)


@pytest.mark.parametrize("is_older", [False, True])
def test_the_log_of_a_service_is_read_wherever_it_goes(tmp_path: Path, *, is_older: bool) -> None:
    with lab_for_tests("-log", hosts=1, systemd=True) as lab:
        workspace = Workspace(lab, tmp_path)
        write_inventory(workspace, older_minor() if is_older else DEFAULT_VERSION)
        workspace.deploy()
        digest = read(workspace, time.time() - 86400)
        assert (kinds(digest)["start"], kinds(digest)["election"], digest.unread) == (1, 1, ())
        for lines in (
            (),
            ("Environment=ETCD_LOGGER=zap ETCD_LOG_OUTPUTS=systemd/journal",),
            ("Environment=ETCD_LOGGER=zap ETCD_LOG_FORMAT=console ETCD_LOG_OUTPUTS=/var/log/etcd/own.log",),
            ("Environment=ETCD_LOG_OUTPUTS=stderr", "StandardOutput=append:/var/log/etcd/out.log"),
        ):
            restart_with(workspace, *lines)
            assert assert_work_is_read(workspace).unread == ()
        assert_work_is_read(workspace, etcd_deploy_mode="process")
        lab.run(NODE, "systemctl stop etcd")
        assert kinds(read(workspace, time.time() - 86400))["large_read"] == 2

        restart_with(workspace, "StandardOutput=append:/var/log/etcd/out.log")
        assert_work_is_read(workspace)
        restart_with(workspace, "Environment=ETCD_LOGGER=zap ETCD_LOG_OUTPUTS=stderr", "StandardOutput=null")
        assert isinstance(read(workspace, time.time() - 20), Unknown)

        since = time.time()
        limit = ("LogRateLimitIntervalSec=3", "LogRateLimitBurst=1")
        restart_with(workspace, "Environment=ETCD_LOGGER=zap ETCD_LOG_LEVEL=warn", *limit)
        lab.run(NODE, f"{CLIENT}for n in $(seq 20); do ctl get a & done; wait; sleep 4; ctl get a; sleep 1", timeout=90)
        assert read(workspace, since).unread == (Mentions("suppressed"), Mentions("--log-level=warn"))
