"""docs/how-to/team.md, typed by two users of one machine, each with a clone and an SSH key of their own."""

from __future__ import annotations

import json
import shlex
from typing import TYPE_CHECKING

import pytest
import yaml

from tests.lab import pages
from tests.lab.operators import CONTROLLER, Account, install
from tests.lab.releases import FORMER, LATER, NEEDS_UPGRADE
from tests.lab.runs import WAIVERS

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

pytestmark = [pytest.mark.lab, NEEDS_UPGRADE]

PAGE = pages.sections("how-to/team.md")
ORIGIN = "/opt/etcd.git"
IN_THE_LAB = {"git@git.example.com:ops/etcd.git": ORIGIN, "3.5.37-0": LATER}


def blocks(title: str) -> list[str]:
    return [pages.replaced(block.text, IN_THE_LAB) for block in PAGE[title] if block.language in {"sh", "yaml"}]


def colleague(lab: Lab, name: str) -> Account:
    """Return a new user whose own key logs in to all hosts, and who may push to the team's repository."""
    account = Account(lab, name)
    lab.run(CONTROLLER, f"useradd -m -G users {name}")
    git = {"user.name": name, "user.email": f"{name}@example.org", "safe.directory": ORIGIN}
    account.type("\n".join(f"git config --global {key} {value}" for key, value in git.items()), "~")
    public = account.type("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub", "~")
    for node in lab.nodes:
        lab.run(node.name, f"printf '\\n%s' {shlex.quote(public)} >>/root/.ssh/authorized_keys")
    return account


def deploy(alice: Account, lab: Lab, setting: str) -> None:
    alice.type("nornir-etcd init etcd", "~")
    alice.write("known_hosts", lab.known_hosts.read_text())
    hosts = {node.name: {"hostname": node.address, "groups": ["etcd"]} for node in lab.nodes}
    alice.write("inventory/hosts.yaml", yaml.safe_dump(hosts))
    alice.write("inventory/defaults.yaml", yaml.safe_dump({"data": {"etcd_waivers": WAIVERS}}))
    alice.type(f"sed -i 's/etcd_version: .*/etcd_version: {FORMER}/' inventory/groups.yaml; nornir-etcd deploy")
    alice.type(f"printf '    %s' {shlex.quote(setting)} >>inventory/groups.yaml")


def test_a_second_person_signs_and_carries_out_a_reviewed_upgrade(systemd_lab: Lab) -> None:
    lab = systemd_lab
    install(lab)
    alice, bob = colleague(lab, "alice"), colleague(lab, "bob")
    lab.run(CONTROLLER, f"install -d -m 2775 -o alice -g users {ORIGIN}")
    alice.type(f"git init -q --bare --shared=group {ORIGIN}", "~")
    setting, first_commit = blocks("Put the workspace into Git")
    deploy(alice, lab, setting)
    alice.type(first_commit)
    assert "ca/example.json" in alice.type("git ls-files").split()
    assert not alice.type("git grep -l -e 'PRIVATE KEY' -e AGE-SECRET-KEY HEAD || true")

    assert "example OK: 3 of 3 members healthy" in bob.type(*blocks("Work from a clone"), "~")
    assert "saved backup" in bob.type("nornir-etcd backup create")
    assert "cannot be decrypted" in bob.type("! nornir-etcd certs renew --force")
    add_key, share, take = blocks("Let a colleague sign")
    bob.type(add_key)
    alice.type(share)
    assert "imported the shared CAs" in bob.type(take)
    bob.type("nornir-etcd certs renew --force")
    assert "UNCHANGED" in alice.type("nornir-etcd deploy")
    # Bob's key opens the keys in Alice's backup.
    saved = alice.type("nornir-etcd backup create >/dev/null; ls $PWD/backups/example/*.json").strip()
    assert "ssh-ed25519" in alice.type(f"cat {saved}")
    assert bob.type("cut -d' ' -f2 ~/.ssh/id_ed25519.pub").strip() in alice.type(f"cat {saved}")

    (workflow,) = blocks("Check for drift in CI")
    drift = yaml.safe_load(workflow)["jobs"]["drift"]["steps"][1]["run"]
    ci = f"rm -rf ci; git clone -q -b main {ORIGIN} ci; cd ci; code=0; {drift} >/dev/null || code=$?; echo $code"
    assert bob.type(ci, "~") == "0\n"

    propose, carry_out = blocks("Review an upgrade")
    alice.type(propose)
    assert f"etcd:{LATER}" in alice.type("cat /tmp/plan.md")
    alice.type("git push -q origin upgrade:main")
    assert bob.type(ci, "~") != "0\n"
    assert "upgraded 3 members" in bob.type(carry_out)
    assert bob.type(ci, "~") == "0\n"
    lab.run("node-2", "chmod 644 /etc/kubernetes/pki/etcd/etcd-key.pem")
    assert bob.type(ci, "~") == "5\n"

    assert "upgrade-member" in alice.type(*blocks("See what happened"))
    runs = json.loads(alice.type("nornir-etcd history --format json"))
    assert [(run["user"], run["command"]) for run in runs] == [
        ("alice", "deploy"),
        ("bob", "certs renew"),
        ("bob", "upgrade"),
    ]
    assert alice.type("git rev-parse HEAD").startswith(runs[-1]["commit"])
    assert (runs[-1]["dirty"], runs[-1]["reviewed"], runs[-1]["outcome"]) == (False, True, "done")
