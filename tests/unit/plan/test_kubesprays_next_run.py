"""What other tools must know of a change, so that their next run does not take it back or stop etcd."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.in_place import edited_in_place
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.plan.deployment.other_tools import (
    notes_on_keys,
    shared_binary_refusals,
    tool_notes,
    unneeded_pki_files,
)
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import NOW
from tests.unit.commands import UPGRADE, desired_by
from tests.unit.deployment.files.unit_samples import KUBESPRAY
from tests.unit.deployment.modes.members import member
from tests.unit.plan.others import PKI, Others, kubeadms, kubesprays
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.plan.desired import DesiredState


def change(**data: object) -> tuple[MemberState, DesiredState]:
    """A member with kubespray's service, and what these variables change."""
    one = member(KUBESPRAY, etcd_preset="found", etcd_deploy_mode="systemd", **data)
    cluster = Cluster("example", (one,))
    names = frozenset({one.name})
    return one, desired_by(UPGRADE, cluster, {one.name: edited_in_place(one)}, names, NOW)


def told(**data: object) -> str:
    """The notes on a change by these variables."""
    one, expected = change(**data)
    return "\n".join(tool_notes([one], expected))


def test_kubesprays_inventory_needs_the_release_and_no_flag_that_its_file_has_by_another_name() -> None:
    """Etcd 3.6 does not start if it gets a flag by its new and by its old name, which kubespray's file always has."""
    note = told(etcd_version="3.6.17")
    assert note == Mentions("etcd_version: 3.6.17", "etcd_binary_checksum")
    assert "ETCD_" not in note


def test_kubesprays_inventory_needs_the_flags_that_the_user_has_changed() -> None:
    assert told(etcd_snapshot_count=5000).endswith("inventory too: etcd_extra_vars: {ETCD_SNAPSHOT_COUNT: '5000'}")


@pytest.mark.parametrize(
    ("runs", "refused"), [("3.5.16", False), ("3.6.4", False), ("", False), ("3.4.23", True), ("3.7.4", True)]
)
def test_an_etcd_that_shares_the_program_is_named_and_never_more_than_a_minor_release_behind(
    runs: str, *, refused: bool
) -> None:
    one, expected = change(etcd_version="3.6.17")
    one.host.beside["etcd-events.service"] = runs
    refusals = shared_binary_refusals([one], expected)
    assert (Refused("upgrade.shared_program", "cp1", "etcd-events.service") in refusals) == refused
    assert "\n".join(tool_notes([one], expected)) == Mentions("`systemctl restart etcd-events.service`", "one host")
    one, expected = change(etcd_snapshot_count=5000)
    one.host.beside["etcd-events.service"] = "3.4.23"
    assert not list(as_lines(shared_binary_refusals([one], expected)))


def names(found: Others, host: str = "node3", **changes: object) -> set[str]:
    """The names of the files that a host does not need once it has left."""
    state = found.state().member(host)
    return {Path(path).name for path in unneeded_pki_files(replace(state, host=replace(state.host, **changes)))}


def test_a_host_that_leaves_kubesprays_cluster_keeps_only_what_its_clients_need() -> None:
    found = kubesprays()
    there = {Path(path).name for path in found.files["node3"]}
    assert there - names(found, apiserver=None) == {"ca.pem", "node-node3.pem", "node-node3-key.pem"}
    assert "in /etc/ssl/etcd/ssl" in next(notes_on_keys([found.state().member("node3")]))
    assert names(found, apiserver=Unknown("not read")) == set()
    assert names(found, apiserver=None, beside={"etcd-events.service": "3.5.16"}) == set()


def test_a_control_plane_host_of_kubeadms_keeps_the_cas_key() -> None:
    """It renews the certificate with which its API server connects to etcd."""
    found = kubeadms()
    files = {"certificate": f"{PKI}/apiserver-etcd-client.crt", "key": f"{PKI}/apiserver-etcd-client.key"}
    assert names(found, apiserver=ApiServerState(ApiServer(files, (), "", ()), ())) == set()
    assert {"ca.key", "server.key", "peer.crt"} < names(found, apiserver=None)
