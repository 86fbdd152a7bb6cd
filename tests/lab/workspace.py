"""A user's workspace on lab hosts: its inventory, and the program run in it as a user would."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml
from nornir import InitNornir

from nornir_etcd.lab.host.cri_client import LAB_RUN
from nornir_etcd.lab.inventory import write_inventory
from tests.forked import Forked

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.lab import Lab

PROGRAM = Path(sys.executable).with_name("nornir-etcd")
ROLE_PATHS = (
    "--cacert=/etc/kubernetes/pki/ca.pem --cert=/etc/kubernetes/pki/etcd.pem --key=/etc/kubernetes/pki/etcd-key.pem"
)
ETCDCTL = f"etcdctl --endpoints=https://127.0.0.1:2379 {ROLE_PATHS}"
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
LOCK_HOLDERS = "pgrep -f 'IFS= read -r line [|]+ exit 1; if'"

FORGET_PODS = f"touch {LAB_RUN}/wipe; while test -e {LAB_RUN}/wipe; do sleep 0.02; done; rm -rf /var/log/pods/*"
"""Removes former containers and their logs, which a cluster from the saved copy does not have either."""

ONE_LEADER = {"etcd_election_timeout": 5000}
"""Settings of a test that says who leads: on a busy machine a leader may pause for a second, and lose its lead then."""
QUICK_KUBELET = {"etcd_restart_pause_ms": 100}
"""The lab's kubelet forgets a Pod at once."""
IN_PLACE = {"etcd_restart_pause_ms": 0}
"""Settings of a test about a kubelet's delay, which only a replaced manifest has."""
ONLY_FOR_RUNS = re.compile(
    r"etcd_(|health_|start_)timeout|etcd_\w+_warning\w*|etcd_(waivers|divert_clients|restart_pause_ms)|generate_certs_dir"
)
"""Settings that leave no trace on a host."""
OF_ANY_LAB = {"member.disk.fsync", "member.disk.commit", "member.slow", "ca.shared"}
"""Warnings that the disks and cores of the machine decide, while other tests run, and that of `etcd_ca: cluster`."""
SHARED_CA = {"code": "ca.shared", "reason": "a lab"}
"""Most tests have `etcd_ca: cluster`. Without this waiver, its warning would be the first line of every report."""


@dataclass(frozen=True)
class Run:
    """What one run of the program left behind."""

    code: int
    out: str
    err: str
    report: dict[str, Any]

    @property
    def cluster(self) -> dict[str, Any]:
        """The only cluster of the report."""
        (cluster,) = self.report["clusters"]
        found: dict[str, Any] = cluster
        return found

    def cluster_named(self, name: str) -> dict[str, Any]:
        """The cluster of that name."""
        found: dict[str, Any] = next(one for one in self.report["clusters"] if one["name"] == name)
        return found

    def findings(self, code: str, severity: str) -> list[dict[str, Any]]:
        """The findings of one code and severity, over all clusters."""
        return [
            one
            for cluster in self.report["clusters"]
            for one in cluster["findings"]
            if (one["code"], one["severity"]) == (code, severity)
        ]

    @property
    def amiss(self) -> list[tuple[str, str, str]]:
        """Severity, code and subject of what is neither ok nor an advice, but for what is so in any lab."""
        return [
            (one["severity"], one["code"], one["subject"])
            for cluster in self.report["clusters"]
            for one in cluster["findings"]
            if one["severity"] not in {"ok", "advice"}
            if (one["severity"], one["code"]) not in {("warning", it) for it in OF_ANY_LAB}
        ]

    def steps(self, action: str) -> list[dict[str, Any]]:
        """The steps of one action, over all clusters."""
        return [step for cluster in self.report["clusters"] for step in cluster["plan"] if step["action"] == action]


class Workspace:
    """A folder with config.yaml, inventory and certificates, for the hosts of a lab."""

    def __init__(self, lab: Lab, directory: Path) -> None:
        self.lab = lab
        self.directory = directory

    def inventory(
        self, *, data: dict[str, Any] | None = None, hosts: dict[str, Any] | None = None, ipv6: bool = False
    ) -> None:
        """Write the inventory: `data` for the group etcd, `hosts` for single hosts (None leaves one out).

        Unless `data` names `etcd_ca`, it is `cluster`, so that a test can sign with ca.pem. None leaves it unset.
        """
        data = QUICK_KUBELET | (data or {})
        waivers = data.get("etcd_waivers", [])
        if "etcd_ca" not in data and all(waiver["code"] != SHARED_CA["code"] for waiver in waivers):
            data["etcd_waivers"] = [*waivers, SHARED_CA]
        if data.setdefault("etcd_ca", "cluster") is None:
            del data["etcd_ca"]
        write_inventory(self.lab, self.directory, groups={"etcd": {"data": data}}, hosts=hosts or {}, ipv6=ipv6)
        config = yaml.safe_load((self.directory / "config.yaml").read_text())
        log = str(self.directory / "nornir.log")
        loggers = ["nornir", "nornir_etcd", "netmiko", "paramiko.transport"]
        config["logging"] = {"enabled": True, "level": "DEBUG", "log_file": log, "loggers": loggers}
        (self.directory / "config.yaml").write_text(yaml.safe_dump(config))

    def nornir(self) -> Nornir:
        """Load it in this process, whose log is pytest's."""
        return InitNornir(config_file=str(self.directory / "config.yaml"), logging={"enabled": False})

    def start(self, *words: str) -> Forked:
        """Start the program and return it, for tests that strike while it works."""
        out = self.directory / "out"
        err = self.directory / "err"
        return Forked((str(PROGRAM), *words), self.directory, {**os.environ, "COLUMNS": "1000"}, out, err)

    def launch(self, *argv: str) -> subprocess.Popen[str]:
        """Start a command in the workspace, in a process group of its own."""
        with (self.directory / "out").open("w") as out, (self.directory / "err").open("w") as err:
            return subprocess.Popen(  # noqa: S603 - the program under test
                argv,
                cwd=self.directory,
                stdout=out,  # a file: a pipe that nobody reads would stop the program
                stderr=err,
                stdin=subprocess.DEVNULL,
                text=True,
                start_new_session=True,
                env={**os.environ, "COLUMNS": "1000"},
            )

    def run(self, *words: str, timeout: float = 240) -> Run:
        """Run the program to its end, with a report."""
        output = self.directory / "report.json"
        output.unlink(missing_ok=True)
        return self.finish(self.start(*words, "--output", str(output)), timeout=timeout)

    def finish(self, process: subprocess.Popen[str] | Forked, timeout: float = 240) -> Run:
        """Wait for a started program."""
        try:
            process.wait(timeout=timeout)
        except subprocess.TimeoutExpired:
            with suppress(ProcessLookupError):  # it has just ended
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            raise AssertionError(f"no end within {timeout} s\n{(self.directory / 'out').read_text()}") from None
        out, err = ((self.directory / name).read_text() for name in ("out", "err"))
        output = self.directory / "report.json"
        report = json.loads(output.read_text()) if output.exists() else {}
        return Run(process.returncode, out, err, report)

    def deploy(self, *words: str, code: int = 0) -> Run:
        """Run deploy and hold it to an exit code."""
        run = self.run("deploy", *words)
        assert run.code == code, f"{run.out}\n{run.err}"
        return run

    def deployed(self) -> None:
        """Have on empty hosts the cluster that `deploy` makes of the inventory.

        The first time it is deployed, and saved on the hosts and beside the lab's keys. From then on it is restored,
        which takes half the CPU.
        """
        certificates = self.directory / "certs"
        saved = self.lab.key_file.with_name(f"deployed-{self._cluster_digest()}")
        kept = f"/root/{saved.name}"
        nodes = [node.name for node in self.lab.nodes]
        if saved.exists():
            shutil.copytree(saved, certificates, dirs_exist_ok=True)
            for node in nodes:
                copy = f"cp -a {kept}/kubernetes/. /etc/kubernetes/ && cp -a {kept}/etcd /var/lib/"
                self.lab.run(node, f"[ ! -d {kept} ] || {{ {copy}; }}")
        else:
            self.deploy()
            nodes = [node for node, container in self.containers().items() if container]
            for node in nodes:
                self.lab.run(node, f"mkdir {kept} && mv {MANIFEST} {kept}/")
            for node in nodes:
                self.await_stop(node)
                self.lab.run(node, f"cp -a /etc/kubernetes /var/lib/etcd {kept}/")
                self.lab.run(node, FORGET_PODS)
            shutil.copytree(certificates, saved, ignore=shutil.ignore_patterns("backup.key"))  # `init` makes that
        for node in nodes:
            self.lab.run(node, f"[ ! -d {kept} ] || cp -a {kept}/etcd.yaml {MANIFEST}")
        healthy = f"[ ! -d {kept} ] || until {ETCDCTL} endpoint health --cluster; do sleep 0.2; done"
        self.lab.run(nodes[0], healthy, timeout=60)

    def _cluster_digest(self) -> str:
        """Return the same for inventories of which `deploy` makes the same cluster."""
        groups = yaml.safe_load((self.directory / "groups.yaml").read_text())
        data = groups["etcd"]["data"]
        groups["etcd"]["data"] = {name: value for name, value in data.items() if not ONLY_FOR_RUNS.fullmatch(name)}
        inventory = (self.directory / "hosts.yaml").read_text() + yaml.safe_dump(groups)
        return hashlib.sha256(inventory.encode()).hexdigest()[:16]

    def verify(self, *words: str, code: int = 0) -> Run:
        """Run verify and hold it to an exit code."""
        run = self.run("verify", *words)
        assert run.code == code, f"{run.out}\n{run.err}"
        return run

    def log(self, node: str) -> list[dict[str, Any]]:
        """All messages in a member's log, as a script gets them."""
        script = f"print(json.dumps(member_log(load_workspace(), '{node}', last=2000), default=str))"
        done = self.finish(self.launch(sys.executable, "-c", f"import json; from nornir_etcd import *; {script}"))
        assert done.code == 0, done.err
        return json.loads(done.out)

    def containers(self) -> dict[str, str]:
        """The ID of the running etcd container of each host; empty where there is none."""
        ask = "crictl ps -q --name '^etcd$' --state Running"
        return {node.name: self.lab.run(node.name, ask).stdout.strip() for node in self.lab.nodes}

    def await_stop(self, node: str) -> None:
        """Wait until no etcd container runs on a host."""
        ends = time.monotonic() + 30
        while self.lab.run(node, "crictl ps -q --name '^etcd$'").stdout.strip():
            assert time.monotonic() < ends, f"{node}: the container did not stop"
            time.sleep(0.2)

    def created(self, node: str, container: str) -> int:
        """When a container was made, in nanoseconds since the epoch."""
        listed = json.loads(self.lab.run(node, f"crictl ps -o json --id {container}").stdout)
        return int(listed["containers"][0]["createdAt"])

    def fingerprint(self, node: str) -> str:
        """Every file of etcd's on a host with mode, inode and times: what no run without a difference may change."""
        found = "find /etc/kubernetes /var/lib/etcd -maxdepth 4 -not -path '*/member*'"
        return self.lab.run(node, f"{found} -printf '%p %m %i %T@ %C@ %l\\n' | sort").stdout

    def await_restart(self, node: str, before: str) -> None:
        """Wait until another etcd container than `before` runs on a host and answers."""
        ends = time.monotonic() + 60
        alive = f"{ETCDCTL} --command-timeout=2s get x"
        if "server.crt" in self.lab.run(node, f"cat {MANIFEST}").stdout:
            folder = "/etc/kubernetes/pki/etcd"
            files = f"--cacert={folder}/ca.crt --cert={folder}/server.crt --key={folder}/server.key"
            alive = alive.replace(ROLE_PATHS, files)
        while self.containers()[node] in {"", before} or self.lab.run(node, alive, check=False).returncode:
            assert time.monotonic() < ends, f"{node}: the member did not come back"
            time.sleep(0.2)
