"""These helpers prepare objects on a real control plane, run `undelete` and read its report."""

from __future__ import annotations

import base64
import json
from typing import TYPE_CHECKING, Any

from tests.kubernetes.plane import Plane
from tests.kubernetes.shop import PASSWORD, Shop

if TYPE_CHECKING:
    from tests.lab.workspace import Run

ADMISSION = "/apis/admissionregistration.k8s.io/v1"
ETCDCTL = (
    "chroot /proc/$(pgrep -x etcd)/root etcdctl --cacert /etc/kubernetes/pki/etcd/ca.crt "
    "--cert /etc/kubernetes/pki/etcd/server.crt --key /etc/kubernetes/pki/etcd/server.key"
)


def undelete(plane: Plane, *words: str, code: int = 0) -> Run:
    run = plane.workspace.run("undelete", *words, "--confirm", "etcd")
    assert run.code == code, run.out + run.err
    assert PASSWORD not in run.out + run.err + json.dumps(run.report)
    return run


def rows(run: Run) -> dict[str, Any]:
    """Return the first row of each name. Later ones are of other namespaces, in which earlier tests have deleted."""
    by_name: dict[str, Any] = {}
    for row in run.cluster["objects"]:
        by_name.setdefault(f"{row['resource']}/{row['name']}", row)
    return by_name


def states(run: Run, *names: str) -> list[str]:
    return [rows(run)[name]["state"] for name in names]


def compact(plane: Plane) -> None:
    status = json.loads(plane.lab.run("node-1", f"{ETCDCTL} endpoint status --write-out json").stdout)
    plane.lab.run("node-1", f"{ETCDCTL} compact --physical {status[0]['Status']['header']['revision']}")


def secret(shop: Shop, name: str = "db", owner: Any = None, password: str = PASSWORD) -> None:
    shop.create("Secret", name, owner, stringData={"password": password})


def password(shop: Shop, name: str = "db") -> str:
    return base64.b64decode(shop.get("Secret", name)["data"]["password"]).decode()
