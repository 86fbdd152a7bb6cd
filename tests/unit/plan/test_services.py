"""What deploy starts on a host with systemd: a kubelet restarts a changed Pod by itself, systemd does not."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.model.definition import UNIT_TEMPLATE
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import FileState, HostObservation
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.workspace import templates
from tests.unit.builders import authority, make_cluster
from tests.unit.rendered import render

NOW = 1_800_000_000.0
UNIT = "/etc/systemd/system/etcd.service"
FORMER = "/etc/systemd/etcd.service.former"


def seen(started: float | None, state: str = "RUNNING", *, former: str = "", written: float = 100) -> MemberState:
    """Return a member whose service started, and whose unit was written, so many seconds ago."""
    cluster = make_cluster(etcd_deploy_mode="systemd")
    member = cluster.members[0]
    text = render(member, cluster, template=templates()[UNIT_TEMPLATE], trusted=authority().pem, first_start=None)
    files = {UNIT: FileState("file", 0o644, "0:0", mtime=NOW - written)}
    texts = {UNIT: text}
    if former:
        files[FORMER] = FileState("file", 0o600, "0:0", mtime=NOW - written)
        texts[FORMER] = text.replace("\n[Unit]", f"\n{former}\n[Unit]") if former[0] == "#" else former
    run = () if started is None else (Container("1", f"CONTAINER_{state}", "", 0, "5eed", int(NOW - started) * 10**9),)
    containers: Maybe[tuple[Container, ...]] = run
    return MemberState.of(
        member, HostObservation("master-1", clock=NOW, files=files, texts=texts, containers=containers)
    )


@pytest.mark.parametrize(
    ("member", "expected"),
    [
        (seen(50), False),  # it runs with its unit
        (seen(None), True),  # a run was interrupted before the first start
        (seen(50, "EXITED"), True),  # somebody has stopped it
        (seen(50, "CREATED"), False),  # it crashes, and systemd starts it again
        (seen(500, former="another unit"), True),  # a run was interrupted before the restart
        (seen(500), False),  # the unit was only touched
        (seen(500, former="# by hand"), False),  # it got another comment
    ],
)
def test_a_service_is_started_if_systemd_does_not_do_it(member: MemberState, *, expected: bool) -> None:
    assert member.awaits_start == expected
    assert not member.is_restarting


def test_nothing_is_started_while_systemd_does_not_answer() -> None:
    member = seen(None)
    unread = replace(member.host, containers=Unknown("no answer"))
    assert not replace(member, host=unread).awaits_start


@pytest.mark.parametrize(("image", "release"), [("", ""), ("etcd:3.5.16", ""), ("etcd:3.5.30", "3.5.30")])
def test_a_service_whose_program_was_replaced_awaits_a_restart(image: str, release: str) -> None:
    member = seen(50)
    assert not isinstance(member.host.containers, Unknown)
    run = replace(member.host.containers[0], image=image)
    member = replace(member, host=replace(member.host, containers=(run,)))
    assert (member.other_release, member.awaits_start) == (release, bool(release))
