"""These samples are what crictl and systemd print about a member."""

from __future__ import annotations

import json
from pathlib import Path

from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.systemd import Systemd

RECORDED = Path(__file__).parents[3] / "data" / "crictl"
SYSTEMD = Systemd("etcd.service", runtime("containerd"))
# `systemctl show` of systemd 252, and the SHA-256 of the program.
RUN = """\
NRestarts=2
ExecMainStartTimestamp=Mon 2026-12-21 04:46:37 UTC
InvocationID=019f5063bcf14d1ea1b6a0b5d6a1d3a7
ActiveState={}
SubState={}
MainPID=2357
Program=5eed

### pods
"""


def recorded(name: str) -> str:
    return (RECORDED / name).read_text(encoding="utf-8")


def named(name: str) -> str:
    """Return a listing as of one more container: a real one of etcd, and the same again under another name."""
    document = json.loads(recorded("ps-all.json"))
    other = json.loads(recorded("ps-all-crashed.json"))["containers"][0]
    other["metadata"]["name"] = other["labels"]["io.kubernetes.container.name"] = name
    other["labels"]["io.kubernetes.pod.name"] = f"{name}-node-1"
    return json.dumps({"containers": [other, *document["containers"]]})
