"""What was changed on hosts by hand is found."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.checks.deployment.drift import BACKUP_NAME_PATTERN, check
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.members.membership import MEMBERS
from nornir_etcd.model.observation import FileState, HostDetails, Manifests
from nornir_etcd.model.state import cluster_state
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import NOW, TEMPLATE, World, authority, deployed, differ, make_cluster
from tests.unit.checks.seen import CRITICAL, OK, UNKNOWN, WARNING, findings, host
from tests.unit.rendered import render

MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
KEY = "/etc/kubernetes/pki/etcd/etcd-key.pem"


def edit(world: World, number: int, old: str, new: str) -> None:
    """Change the manifest on a host."""
    node = world[number]
    assert node.manifest is not None
    assert old in node.manifest
    node.manifest = node.manifest.replace(old, new)


def change(world: World, name: str, path: str, **values: object) -> None:
    """Change what is known of a file on a host."""
    files = dict((world.seen or world.observe()).hosts[name].files)
    files[path] = files[path]._replace(**values)  # type: ignore[arg-type]  # by name
    host(world, name, files=files)


def test_a_manifest_that_was_edited_is_reported_with_its_diff_and_only_on_its_host() -> None:
    world = deployed()
    differ(world[2])
    found = findings(world)
    one = found["manifest.drift", "master-2"]
    assert one.severity is WARNING
    told = 'expected - "--snapshot-count=10000", found - "--snapshot-count=5000"'
    assert one.message == Mentions(MANIFEST, "1 line", told)
    lines = one.evidence["diff"].splitlines()
    assert lines[:2] == [f"--- {MANIFEST}", f"+++ {MANIFEST}"]
    assert '-    - "--snapshot-count=5000"' in lines
    assert '+    - "--snapshot-count=10000"' in lines
    assert found["manifest.drift", "master-1"].severity is OK


@pytest.mark.parametrize(
    ("old", "new", "told"),
    [
        ("  hostNetwork: true\n", "", "1 line differs"),
        ("spec:\n", "spec:\n  hostPID: true\n  hostIPC: true\n", "2 lines differ"),
        ('        path: "/readyz"', '        path: "/livez"', "1 line differs"),  # of the readiness probe
        ("failureThreshold: 24", "failureThreshold: 48", "1 line differs"),
    ],
)
def test_every_change_of_the_pod_is_drift(old: str, new: str, told: str) -> None:
    world = deployed()
    edit(world, 1, old, new)
    assert told in findings(world)["manifest.drift", "master-1"].message
    assert [step.host for step in world.plan().steps] == ["master-1"], "deploy would change it"


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("\n", "\r\n"),
        ("spec:\n", "# by hand\nspec:\n"),
        ('"--snapshot-count=10000"', "'--snapshot-count=10000'"),
        ("  hostNetwork: true\n", "  restartPolicy: Always\n  hostNetwork: true\n"),
        ("  terminationGracePeriodSeconds: 30\n", ""),
        ('path: "/livez"', 'path: "/readyz"'),  # the startup probe of earlier releases; it comes first
    ],
)
def test_a_text_that_restarts_nothing_is_no_drift_and_no_step(old: str, new: str) -> None:
    """A kubelet compares Pods. deploy would wait for a restart that never comes."""
    world = deployed()
    assert world[1].manifest is not None
    assert old in world[1].manifest
    world[1].manifest = world[1].manifest.replace(old, new, -1 if old == "\n" else 1)
    assert findings(world)["manifest.drift", "master-1"].severity is OK
    assert not world.plan().steps


@pytest.mark.parametrize("listed", [True, False])
def test_for_a_host_without_a_manifest_the_remedy_names_the_runbook_that_writes_it(*, listed: bool) -> None:
    world = deployed()
    world[3].manifest = None
    world[3].up = False
    world.unlisted = frozenset() if listed else frozenset({"master-3"})
    one = findings(world)["manifest.drift", "master-3"]
    assert one.severity is CRITICAL
    assert one.remedy == ("run `nornir-etcd deploy`" if listed else MEMBERS)


def test_what_deploy_would_not_change_is_no_drift() -> None:
    world = deployed()
    assert not world.plan().steps
    assert {findings(world)["manifest.drift", name].severity for name in world.names} == {OK}


def test_a_manifest_that_is_gone_is_critical_and_one_that_could_not_be_read_is_unknown() -> None:
    world = deployed()
    world[1].manifest = None
    host(world, "master-2", texts={})
    found = findings(world)
    assert found["manifest.drift", "master-1"].severity is CRITICAL
    assert found["manifest.drift", "master-2"].severity is UNKNOWN
    assert MANIFEST in found["manifest.drift", "master-2"].message


def test_a_manifest_that_was_not_rendered_is_compared_with_nothing() -> None:
    world = deployed()
    found = {one.code: one for one in check(ClusterFacts(world.state, {}, NOW)) if "master" in one.subject}
    assert found["manifest.drift"].severity is UNKNOWN


@pytest.mark.parametrize(
    ("old", "new", "told"),
    [
        (
            "--heartbeat-interval=100",
            "--heartbeat-interval=200",
            "heartbeat-interval: 100 on master-1, master-3, 200 on",
        ),
        ("--election-timeout=1000", "--election-timeout=5000", "election-timeout: 1000 on master-1, master-3, 5000 on"),
        ("--quota-backend-bytes=2147483648", "--quota-backend-bytes=1", "quota-backend-bytes"),
        ("--snapshot-count=10000", "--snapshot-count=5", "snapshot-count"),
        ("--initial-cluster-token=etcd-example", "--initial-cluster-token=x", "initial-cluster-token"),
        (
            "--experimental-initial-corrupt-check=true",
            "--x=y",
            "InitialCorruptCheck: true on master-1, master-3, false",
        ),
        ("--client-cert-auth=true", "--client-cert-auth=false", "client-cert-auth"),
        ("--tls-min-version=TLS1.2", "--x=y", "tls-min-version: TLS1.2 on master-1, master-3, not set on master-2"),
        ("--tls-min-version=TLS1.2", "--pre-vote=false", "pre-vote: true on master-1, master-3, false on master-2"),
    ],
)
def test_flags_that_all_members_share_are_compared(old: str, new: str, told: str) -> None:
    world = deployed()
    edit(world, 2, old, new)
    one = findings(world)["flags.unequal", "example"]
    assert one.severity is WARNING
    assert told in one.message
    assert one.remedy == Mentions("group", "`nornir-etcd deploy`")


def test_a_default_that_is_written_out_is_no_other_flag() -> None:
    world = deployed()
    edit(world, 2, '    - "--heartbeat-interval=100"\n', "")
    edit(world, 1, '    - "--client-cert-auth=true"\n', '    - "--client-cert-auth"\n    - --strict-reconfig-check\n')
    assert findings(world)["flags.unequal", "example"].severity is OK


def test_flags_of_a_members_own_are_not_compared() -> None:
    world = deployed()
    for name in ("data-dir", "initial-cluster", "initial-cluster-state", "log-level", "cert-file"):
        edit(world, 3, '    - "--snapshot-count', f'    - "--{name}=other"\n    - "--snapshot-count')
    assert findings(world)["flags.unequal", "example"].severity is OK


def test_a_corruption_check_is_the_same_by_its_old_name_and_by_its_new_one() -> None:
    """In the middle of an upgrade to 3.6 the members have it under two names."""
    world = deployed(etcd_version="3.5.33-0")
    cluster = make_cluster(3, etcd_version="3.6.14-0")
    world[2].manifest = render(cluster.members[1], cluster, template=TEMPLATE, trusted=authority().pem)
    assert "feature-gates" in world[2].manifest
    assert findings(world)["flags.unequal", "example"].severity is OK
    edit(world, 2, "CompactHashCheck=true", "CompactHashCheck=false")
    one = findings(world)["flags.unequal", "example"]
    assert one.evidence == {"CompactHashCheck": "true on master-1, master-3, false on master-2"}
    assert "`nornir-etcd upgrade`" in one.remedy, "deploy changes no version"


@pytest.mark.parametrize("text", ["", "kind: Pod\n", "{", "kind: ConfigMap\nspec: {}\n"])
def test_a_manifest_that_is_none_leaves_the_flags_unknown(text: str) -> None:
    world = deployed()
    world[2].manifest = text
    one = findings(world)["flags.unequal", "example"]
    assert one.severity is UNKNOWN
    assert "master-2" in one.message


@pytest.mark.parametrize(
    ("container", "told"),
    [
        ("command: [etcd], args: [--config-file=/rke2/config]", "etcd reads its settings from /rke2/config"),
        ("command: [/bin/sh, -c, exec etcd --heartbeat-interval=500]", "etcd is started by /bin/sh"),
    ],
)
def test_flags_that_the_manifest_does_not_have_are_unknown(container: str, told: str) -> None:
    world = deployed()
    world[2].manifest = f"kind: Pod\nspec: {{containers: [{{name: etcd, {container}}}]}}"
    one = findings(world)["flags.unequal", "example"]
    assert one.severity is UNKNOWN
    assert told in one.message


def test_a_variable_of_a_pod_counts_as_its_flag() -> None:
    world = deployed()
    container = "name: etcd, command: [etcd], env: [{name: ETCD_HEARTBEAT_INTERVAL, value: '500'}]"
    world[2].manifest = f"kind: Pod\nspec: {{containers: [{{{container}}}]}}"
    assert "500 on master-2" in findings(world)["flags.unequal", "example"].message


def test_variables_that_the_command_overrides_or_that_may_differ_are_no_doubt() -> None:
    world = deployed()
    env = "    env: [{name: ETCD_HEARTBEAT_INTERVAL, value: '5'}, {name: ETCD_NAME, value: x}]\n"
    edit(world, 2, "    command:\n", f"{env}    command:\n")
    assert findings(world)["flags.unequal", "example"].severity is OK


@given(st.text(max_size=60))
def test_any_text_in_a_manifest_file_is_drift_and_not_an_error(text: str) -> None:
    world = WORLD
    world[2].manifest = text
    found = {(one.code, one.subject): one for one in check(ClusterFacts(world.state, {}, NOW, world.expected))}
    assert found["manifest.drift", "master-2"].severity is WARNING
    assert found["flags.unequal", "example"].severity is UNKNOWN


WORLD = deployed()


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o644, 0o660, 0o601])
def test_a_key_that_others_can_read_is_critical(mode: int) -> None:
    world = deployed()
    change(world, "master-2", KEY, mode=mode)
    one = findings(world)["file.mode", "master-2"]
    assert one.severity is CRITICAL
    assert one.message == f"{KEY} has mode {mode:04o}, expected 0600"
    assert one.remedy == Mentions("on master-2", f"`chmod 0600 {KEY}`", "certs renew --force --hosts master-2")


@pytest.mark.parametrize(
    ("path", "values", "told"),
    [
        (KEY, {"owner": "1000:0"}, "owner 1000:0, expected 0:0"),
        (KEY, {"owner": "0:7"}, "owner 0:7, expected 0:0"),
        ("/etc/kubernetes/pki/etcd/etcd.pem", {"mode": 0o666}, "mode 0666, expected 0644"),
        ("/etc/kubernetes/pki/etcd/ca.pem", {"mode": 0o664}, "mode 0664, expected 0644"),
        ("/etc/kubernetes/pki/ca.pem", {"mode": 0o646}, "mode 0646, expected 0644"),
        ("/etc/kubernetes/pki/etcd", {"mode": 0o775}, "mode 0775, expected 0700"),
        (MANIFEST, {"mode": 0o644}, "mode 0644, expected 0600"),
        ("/etc/kubernetes/manifests", {"mode": 0o777}, "mode 0777, expected 0700"),
        ("/var/lib/etcd", {"mode": 0o777}, "mode 0777, expected 0700"),
        ("/var/lib/etcd/member", {"mode": 0o755}, "mode 0755, expected 0700"),
    ],
)
def test_every_other_owner_and_mode_is_a_warning(path: str, values: dict[str, object], told: str) -> None:
    world = deployed()
    change(world, "master-1", path, **values)
    found = findings(world)
    assert (found["file.mode", "master-1"].severity, found["file.mode", "master-1"].message) == (
        WARNING,
        f"{path} has {told}",
    )
    assert found["file.mode", "master-2"].severity is OK


@pytest.mark.parametrize(
    ("path", "values"),
    [
        (KEY, {"mode": 0o400}),
        (KEY, {"mode": 0o644, "closed": 0o077}),  # a folder above it lets nobody else in
        (KEY, {"mode": 0o640, "closed": 0o070}),  # only etcd's user is in its group
        ("/etc/kubernetes/pki/etcd", {"mode": 0o755}),
        ("/etc/kubernetes/manifests", {"mode": 0o755}),
        ("/var/lib/etcd", {"mode": 0o755}),
        ("/var/lib/etcd/member", {"mode": 0o755, "closed": 0o077}),
    ],
)
def test_a_mode_that_lets_nobody_reach_anything_is_fine(path: str, values: dict[str, object]) -> None:
    world = deployed()
    change(world, "master-1", path, **values)
    assert findings(world)["file.mode", "master-1"].severity is OK


def test_every_file_that_is_wrong_is_named_at_once() -> None:
    world = deployed()
    for path in (KEY, MANIFEST):
        change(world, "master-1", path, mode=0o777)
    one = findings(world)["file.mode", "master-1"]
    assert (one.severity, set(one.evidence)) == (CRITICAL, {KEY, MANIFEST})


def test_modes_that_could_not_be_read_are_unknown_and_absent_files_are_reported_elsewhere() -> None:
    world = deployed()
    files = dict(world.observe().hosts["master-1"].files)
    del files[KEY]
    host(world, "master-1", files=files)
    host(world, "master-2", files=world.observe().hosts["master-2"].files | {KEY: FileState("link", target="nowhere")})
    host(world, "master-3", files=world.observe().hosts["master-3"].files | {KEY: FileState("absent")})
    found = findings(world)
    assert [found["file.mode", name].severity for name in sorted(world.names)] == [UNKNOWN, UNKNOWN, OK]
    assert KEY in found["file.mode", "master-1"].message
    assert findings(World())["file.mode", "master-1"].severity is UNKNOWN


def leftovers(world: World, name: str, *files: str, etcd: tuple[str, ...] = ()) -> None:
    """Leave other files in the folder of static Pods."""
    around = (world.seen or world.observe()).hosts[name].host_details
    assert isinstance(around, HostDetails)
    host(world, name, host_details=around._replace(manifests=Manifests(files, etcd)))


@pytest.mark.parametrize(
    "name",
    [
        "etcd.yaml.bak", "etcd.yaml~", "etcd.yaml.orig", "etcd.yaml.rpmsave", "etcd.yaml.rpmnew", "etcd.yaml.swp",
        "kube-apiserver.yaml.old", "etcd.yaml.BAK", "etcd.yaml.bak2", "etcd.yaml.20261122", "etcd.yaml.save",
        "etcd.yaml.dpkg-old", "kube-scheduler.yaml-20261122", "etcd.yaml.tmp",
    ],
)  # fmt: skip
def test_what_looks_like_a_copy_is_a_warning(name: str) -> None:
    world = deployed()
    leftovers(world, "master-1", "kube-apiserver.yaml", name)
    one = findings(world)["manifests.leftover", "master-1"]
    assert (one.severity, name in one.message) == (WARNING, True)
    assert "kube-apiserver.yaml," not in one.message


@pytest.mark.parametrize(
    "name", ["kube-apiserver.yaml", "etcd-events.yaml", "kube-vip.json", "haproxy", "backup.yaml", "node-10.0.0.1.yaml"]
)
def test_other_static_pods_are_fine(name: str) -> None:
    assert not re.search(BACKUP_NAME_PATTERN, name)
    world = deployed()
    leftovers(world, "master-1", name)
    assert findings(world)["manifests.leftover", "master-1"].severity is OK


def test_a_second_etcd_is_critical_whatever_its_file_is_called() -> None:
    world = deployed()
    leftovers(world, "master-1", "kube-apiserver.yaml", "x.yaml", etcd=("x.yaml",))
    one = findings(world)["manifests.leftover", "master-1"]
    assert (one.severity, one.remedy) == (
        CRITICAL,
        Mentions("which file", "move", "/etc/kubernetes/manifests"),
    )


def test_a_folder_that_could_not_be_listed_is_unknown() -> None:
    world = deployed()
    host(world, "master-1", host_details=Unknown("not read"))
    assert findings(world)["manifests.leftover", "master-1"].severity is UNKNOWN


def test_files_of_another_tool_are_held_to_no_manifest_of_ours() -> None:
    world = deployed()
    theirs = replace(world.cluster, declared=False)
    found = {one.code for one in check(ClusterFacts(cluster_state(theirs, world.observe()), {}, NOW, world.expected))}
    assert found == {"flags.unequal", "file.mode", "manifests.leftover"}


def test_keys_of_another_tool_are_held_to_the_same_modes() -> None:
    """Kubeadm has a pair for clients and one for peers, each with a key of its own."""
    world = deployed()
    cluster = make_cluster(3, etcd_preset="kubeadm")
    keys = ("/etc/kubernetes/pki/etcd/server.key", "/etc/kubernetes/pki/etcd/peer.key")
    for name in world.names:
        files = {path: FileState("file", 0o600, "0:0") for path in keys}
        files |= {"/etc/kubernetes/manifests/etcd.yaml": FileState("file", 0o600, "0:0")}
        folders = ("/etc/kubernetes/manifests", "/var/lib/etcd", "/var/lib/etcd/member")
        files |= {path: FileState("directory", 0o700, "0:0") for path in folders}
        host(world, name, files=files | {"/etc/kubernetes/pki/ca.crt": FileState("file", 0o644, "0:0")})
    change(world, "master-2", keys[1], mode=0o644)
    change(world, "master-3", keys[1], mode=0o700)  # as kubespray sets it: nobody else has access
    assert world.seen is not None
    found = {
        (one.code, one.subject): one
        for one in check(ClusterFacts(cluster_state(cluster, world.seen), {}, NOW, world.expected))
    }
    assert {code for code, _ in found} == {"flags.unequal", "file.mode", "manifest.drift", "manifests.leftover"}
    assert [found["file.mode", name].severity for name in sorted(world.names)] == [OK, CRITICAL, OK]
    assert found["file.mode", "master-2"].message == f"{keys[1]} has mode 0644, expected 0600"
    assert found["file.mode", "master-2"].remedy == Mentions("new certificate", without=["nornir-etcd certs"]), (
        "certs is not for its files"
    )


def test_the_data_may_belong_to_any_user() -> None:
    """As hardening guides want it, and chown would end an etcd that runs as that user."""
    world = deployed()
    seen = world.observe().hosts["master-2"]
    state = seen.files["/var/lib/etcd"]._replace(owner="998:998")
    host(world, "master-2", files=seen.files | {"/var/lib/etcd": state})
    assert findings(world)["file.mode", "master-2"].severity is OK
