"""docs/how-to/schedule.md, typed on a host with systemd: by root, and by operators with a passphrase or a password."""

from __future__ import annotations

import json
import re
import shlex
from email import message_from_bytes, policy
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.lab.operators import CONTROLLER, PROGRAM, Account, install
from tests.lab.workspace import OF_ANY_LAB
from tests.mentions import Mentions
from tests.unit.program import ROOT
from tests.unit.schedules import fired

if TYPE_CHECKING:
    from email.message import EmailMessage

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

PAGE = (ROOT / "docs" / "how-to" / "schedule.md").read_text(encoding="utf-8")
BLOCKS = {
    title: re.findall(r"```sh\n(.*?)```", text, re.DOTALL)
    for title, text in re.findall(r"^## ([^\n]+)\n(.*?)(?=^## |\Z)", PAGE, re.DOTALL | re.MULTILINE)
}
MEMBER = "node-2"
METRICS = "/var/lib/prometheus/node-exporter/etcd.prom"
MAILBOX = '#!/bin/sh\nmkdir -p /var/tmp/mail; { echo "From: $(id -un)"; cat; } >/var/tmp/mail/$(date +%s%N)\n'
"""A mail server would deliver to the machine's /var/mail, which the hosts share."""


class Operator(Account):
    """A user on the controller, with a workspace for a cluster of one member."""

    def __init__(self, lab: Lab, user: str) -> None:
        super().__init__(lab, user)
        install(lab)
        lab.node(CONTROLLER).write("/usr/local/sbin/sendmail", MAILBOX, 0o755)
        rule = f"{user} ALL=(ALL) NOPASSWD: ALL"
        lab.run(CONTROLLER, f"id {user} || useradd -m {user}; echo '{rule}' >/etc/sudoers.d/operator")
        self.type(f"rm -rf ~/etcd ~/.ssh/id_ed25519; mkdir -p -m 700 ~/.ssh; {PROGRAM} init ~/etcd", "~")
        self.write("~/.ssh/id_ed25519", lab.key_file.read_text())
        self.write("known_hosts", lab.known_hosts.read_text())
        self.write("inventory/hosts.yaml", f"{MEMBER}: {{hostname: {lab.node(MEMBER).address}, groups: [etcd]}}")
        self.type(f"sed -i 's/etcd_version: .*/etcd_version: {DEFAULT_VERSION}/' inventory/groups.yaml")
        self.set()
        self.type("nornir-etcd deploy")

    def set(self, **variables: object) -> None:
        """Set variables. What depends on the machine's load is waived, so that it sends no mail."""
        waivers = [{"code": code, "reason": "a lab"} for code in sorted(OF_ANY_LAB)]
        self.write("inventory/defaults.yaml", yaml.safe_dump({"data": {"etcd_waivers": waivers, **variables}}))

    def prepare(self) -> str:
        """Return the first commands of the page, without the two that `install` replaces."""
        venv, pip, *others = BLOCKS["Prepare"][0].splitlines()
        assert venv.endswith("-m venv /opt/nornir-etcd")
        assert " /opt/nornir-etcd/bin/pip install " in pip
        return "\n".join(others)

    def mails_of(self, job: str) -> list[EmailMessage]:
        """Run a service once, and return the mails since the last call."""
        self.lab.run(CONTROLLER, f"systemctl start nornir-etcd-{job}", check=False, timeout=180)
        paths = sorted((self.lab.root(CONTROLLER) / "var/tmp/mail").glob("*"))
        mails = [message_from_bytes(path.read_bytes(), policy=policy.default) for path in paths]
        self.lab.run(CONTROLLER, "rm -rf /var/tmp/mail")
        return mails


def test_an_operator_gets_backups_in_the_workspace_metrics_and_one_mail_for_each_change(systemd_lab: Lab) -> None:
    operator = Operator(systemd_lab, "ops")
    operator.type("ssh-keygen -q -p -N secret -f ~/.ssh/id_ed25519")
    with pytest.raises(AssertionError, match=r"encrypted.*no passphrase"):
        operator.type(operator.prepare())
    create, _copy = BLOCKS["Prepare"][1].splitlines()
    public = operator.type(f"{create} >/dev/null\ncat ~/.ssh/nornir-etcd.pub")
    systemd_lab.run(MEMBER, f"printf '\\n%s' {shlex.quote(public)} >>/root/.ssh/authorized_keys")
    operator.type("sed -i 's|key_file: ~/.ssh/id_ed25519|key_file: ~/.ssh/nornir-etcd|' inventory/groups.yaml")
    operator.type(operator.prepare())
    operator.set(etcd_ca_warning_days=4000)
    operator.type(*BLOCKS["With systemd"])
    operator.type("sudo systemctl stop nornir-etcd-verify.timer nornir-etcd-nightly.timer")  # the test starts each run

    first, mail = operator.mails_of("verify")  # one of each job
    assert (mail["From"], mail["To"]) == ("ops", "root")
    assert mail["Subject"] == first["Subject"]
    assert mail["Subject"].startswith("etcd: WARNING example: ")
    assert "→ " in mail.get_content()
    assert "prove-backup" in first.get_content()
    assert "nornir_etcd_backup_proven_timestamp_seconds{" in operator.type(f"cat {METRICS}")
    (saved,) = json.loads(operator.type("nornir-etcd backup list --format json"))
    assert json.loads(operator.type("cat backups/example/*pro*"))["host"] == MEMBER
    assert f"{saved['id']}" in operator.type(*BLOCKS["Every night"]).rpartition("example PLANNED")[2], "in the plan"
    assert operator.mails_of("nightly") == [], "nothing is due, and the warning is known"
    operator.set(etcd_ca_warning_days=4000, etcd_cert_days=800, etcd_renew_days=400)
    (mail,) = operator.mails_of("nightly")
    assert "done in example:\n  controller issue-client: " in mail.get_content()
    assert f"\n  {MEMBER} place-files: " in mail.get_content()

    operator.set()
    (mail,) = operator.mails_of("verify")
    assert mail["Subject"] == Mentions("etcd: OK example:", "1 of 1", lines=1)
    systemd_lab.kill(MEMBER)
    (mail,) = operator.mails_of("verify")
    assert mail["Subject"].startswith("etcd: CRITICAL example: ")
    assert operator.mails_of("verify") == []
    assert operator.type("systemctl is-failed nornir-etcd-verify") == "failed\n"
    (mail,) = operator.mails_of("nightly")
    assert mail["Subject"].startswith("etcd: REFUSED example: ")
    (mail,) = operator.mails_of("nightly")
    # The error is a time-out, until the kernel has given up the host's address and reports that there is no route.
    assert re.search(r"failed again:|\n  new: ", mail.get_content())


def test_root_gets_the_same_from_systemd_without_a_mail_server_and_from_cron(systemd_lab: Lab) -> None:
    root = Operator(systemd_lab, "root")
    root.type("rm /usr/local/sbin/sendmail")
    root.set(etcd_ca_warning_days=4000)
    root.type(root.prepare() + "\n" + BLOCKS["With systemd"][0] + BLOCKS["Every night"][0])
    assert Mentions("no mail", "root", "sendmail") in root.type("journalctl -u nornir-etcd-verify").splitlines()

    root.type("mkdir -p /etc/cron.d\n" + BLOCKS["With cron"][0])
    for job in ("verify", "nightly"):
        *_, user, command = root.type(f"tail -n 1 /etc/cron.d/nornir-etcd-{job}").split(" ", 6)
        assert (user, root.type(f"env -i HOME=/root sh -c {shlex.quote(command)} 2>&1", "/")) == ("root", "")
    assert len(json.loads(root.type("nornir-etcd backup list --format json"))) == 2


def test_the_page_works_in_its_order_with_a_sudo_password_and_a_wrong_one_alerts(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    operator = Operator(systemd_lab, "ops")
    password = """horse's "$x" `y` \\ #%"""  # noqa: S105 - of a test host
    systemd_lab.run(
        MEMBER,
        "useradd -m keeper && cp -rL /root/.ssh ~keeper/ && chown -R keeper ~keeper/.ssh && "
        f"printf '%s\\n' {shlex.quote(f'keeper:{password}')} | chpasswd && "
        "echo 'keeper ALL=(ALL) ALL' >/etc/sudoers.d/keeper",
    )
    operator.type("sed -i 's/username: root/username: keeper/' inventory/groups.yaml")
    operator.set(etcd_sudo_password_env="ETCD_SUDO_PASSWORD")  # noqa: S106 - the name of a variable
    escaped = re.sub(r'["$`\\]', r"\\\g<0>", password)
    operator.write("~/typed", f'ETCD_SUDO_PASSWORD="{escaped}"')
    page = [*BLOCKS["Passwords"], operator.prepare(), *BLOCKS["With systemd"], *BLOCKS["Every night"]]
    operator.type("\n".join(['export SUDO_EDITOR="cp $HOME/typed"', *page]))
    operator.type("sudo systemctl stop nornir-etcd-verify.timer nornir-etcd-nightly.timer")
    operator.type("\n".join(["sudo mkdir -p /etc/cron.d; sudo rm -rf /var/tmp/mail", *BLOCKS["With cron"]]))

    operator.type("sudo sed -i s/horse/horses/ /etc/default/nornir-etcd")
    # The nightly job is not aborted, because it saves its backup without sudo.
    expected = {
        "nightly": {"nornirEtcdChecksUnknown", "nornirEtcdNightlyFailed"},
        "verify": {"nornirEtcdRunAborted", "nornirEtcdVerificationFailed", "nornirEtcdNightlyFailed"},
    }
    for job, alerts in expected.items():
        (mail,) = operator.mails_of(job)
        assert mail["Subject"] == Mentions(MEMBER, "sudo", "password")
        metrics = operator.type(f"cat {METRICS}")
        assert "horse" not in metrics + operator.type(f"cat last-{job}.json")
        code, output = fired(metrics, alerts, tmp_path)
        assert code == 0, output
    events = operator.type("nornir-etcd verify --events events >&2 || cat events")
    assert events.count('"run-finished"') == 1

    # cron's copy still has the right password.
    for job in expected:
        command = operator.type(f"tail -n 1 /etc/cron.d/nornir-etcd-{job}").split(" ", 6)[-1]
        operator.type(f"env -i HOME=$HOME sh -c {shlex.quote(command)}", "/")
    code, output = fired(operator.type(f"cat {METRICS}"), set(), tmp_path)
    assert code == 0, output
