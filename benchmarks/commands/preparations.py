"""What happens before and after a timed run, so that the command has work to do. None of it is timed."""

from __future__ import annotations

import json
import secrets
import shutil
import time
from functools import partial
from typing import TYPE_CHECKING

from benchmarks.cost import PATIENCE, SECONDS, RunFailed
from benchmarks.floor import ETCDCTL, MANIFEST, STAGED
from nornir_etcd.lab.inventory import write_inventory
from nornir_etcd.lab.provision import ETCD_IMAGE
from tests.lab.saved_images import save_image

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from benchmarks.commands.site import Site
    from nornir_etcd.lab import Node

FREE_BYTES = 2**20
"""The free space from which `maintain` defragments here. Its work depends on the data that stays."""
DELETED_OBJECTS = 100
_APISERVER_MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
_PRUNABLE_BACKUPS = 3
_IMAGES = "ctr -n k8s.io images"
_STOP_POD = f"mv /{MANIFEST} /{STAGED}.lost && while crictl ps -q --name '^etcd$' | grep -q .; do sleep 0.1; done"


def nothing(_site: Site) -> None:
    """Leave the site as it is."""


def empty_hosts(site: Site) -> None:
    """Remove the clusters."""
    site.empty()


def fill_clusters(site: Site) -> None:
    """Give the new clusters their data, so that the next rows can use them."""
    site.fill()


def remove_new_workspace(site: Site) -> None:
    """Remove the folder that `init` or `adopt` creates."""
    shutil.rmtree(site.directory / "new", ignore_errors=True)


def forget_host_keys(site: Site) -> None:
    """Write another inventory of the hosts, without their SSH keys."""
    remove_new_workspace(site)
    write_inventory(site.lab, site.directory / "new", groups={"etcd": {"connection_options": {}}})


def save_reports(site: Site) -> None:
    """Save two reports of `verify`, once."""
    if not (site.directory / "after.json").exists():
        site.run("verify", "--output", "before.json", "--output", "after.json")


def save_backup(site: Site) -> None:
    """Save a backup, unless there is one."""
    if not any(site.directory.glob("backups/*/*.tar.zst")):
        site.run("backup", "create")


def save_snapshot(site: Site) -> Path:
    """Return a plain snapshot of the first cluster, which is saved once."""
    by_hand = site.by_hand
    if not by_hand.snapshot.exists():
        by_hand.save()
    return by_hand.snapshot


def keep_old_backups(site: Site) -> None:
    """Give each cluster a backup to remove. The newest one and the last tested one always stay."""
    store = site.directory / "backups"
    copy = site.directory / "before-prune"
    if copy.exists():
        shutil.copytree(copy, store, dirs_exist_ok=True)
        return
    while _count_backups(store) < _PRUNABLE_BACKUPS:
        site.run("backup", "create")
    shutil.copytree(store, copy)


def check_pruned(site: Site) -> None:
    """Check that a backup of the first cluster was removed."""
    count = _count_backups(site.directory / "backups")
    if count >= _PRUNABLE_BACKUPS:
        raise RunFailed(f"expected fewer than {_PRUNABLE_BACKUPS} backups, found {count}")


def _count_backups(store: Path) -> int:
    return len(list(store.glob("cluster-0/*.tar.zst")))


def lose_client_certificates(site: Site) -> None:
    """Delete the controller's certificate for each cluster."""
    for path in site.directory.glob("certs/*/client.pem"):
        path.unlink()


def choose_follower(site: Site) -> None:
    """Set the value `follower` to a host of the first cluster whose member does not lead."""
    site.values["follower"] = followers(site, site.clusters[0])[0].name


def followers(site: Site, cluster: list[Node]) -> list[Node]:
    """Return the hosts whose members do not lead."""
    statuses = {node: site.ask(node, "endpoint status")[0]["Status"] for node in cluster}
    return [node for node, status in statuses.items() if status["header"]["member_id"] != status["leader"]]


def choose_other_release(site: Site) -> None:
    """Set the values `release` and `programs` for an upgrade. A second one goes back, with the same steps."""
    is_upgraded = site.variables["etcd_version"] == site.later_release
    release = site.first_release if is_upgraded else site.later_release
    site.values |= {"release": release, "programs": str(site.programs_of(release))}


def note_release(site: Site) -> None:
    """Write the release of an upgrade into the inventory, and check that every member runs it."""
    release = site.values["release"]
    site.set_release(release)
    for node in site.lab.nodes:
        version = site.ask(node, "endpoint status")[0]["Status"]["version"]
        if not release.startswith(f"{version}-"):
            raise RunFailed(f"{node.name}: expected etcd {release}, found {version}")


def fragment(site: Site) -> None:
    """Leave free space in every database, with the later release: the default one must stop to be defragmented."""
    if site.variables["etcd_version"] != site.later_release:
        choose_other_release(site)
        target = ["--to", site.later_release, "--set", f"etcd_programs={site.values['programs']}"]
        site.run("upgrade", *target, "--skip-rehearsal")
        note_release(site)
    put = f"head -c {FREE_BYTES} /dev/urandom | {ETCDCTL} put /freed >/dev/null"
    for node, *_ in site.clusters:
        node.run(f"for number in 1 2 3 4; do {put} || exit; done", timeout=SECONDS)
        revision = site.ask(node, "del /freed")["header"]["revision"]
        node.run(f"{ETCDCTL} compact --physical {revision}", timeout=SECONDS)
        _wait_until(partial(_has_free_space, site, node), "free space in every database")


def _has_free_space(site: Site, node: Node) -> bool:
    site.ask(node, "put /small value")  # A member frees pages with its next writes.
    statuses = [answer["Status"] for answer in site.ask(node, "endpoint status --cluster")]
    return all(status["dbSize"] - status["dbSizeInUse"] > 2 * FREE_BYTES for status in statuses)


def lose_one_disk(site: Site) -> None:
    """Stop a follower of each cluster, and delete its data."""
    _remove_old_data(site)
    for cluster in site.clusters:
        _lose_data(site, followers(site, cluster)[0])


def lose_quorum(site: Site) -> None:
    """Stop both followers of the first cluster, and delete their data."""
    _remove_old_data(site)
    cluster = site.clusters[0]
    lost = followers(site, cluster)
    (survivor,) = set(cluster) - set(lost)
    for node in lost:
        _lose_data(site, node)
    _wait_until(lambda: not site.ask(survivor, "endpoint status")[0]["Status"].get("leader"), "no leader")


def _lose_data(site: Site, node: Node) -> None:
    stop = "systemctl stop etcd" if site.case.has_services else _STOP_POD
    node.run(f"{stop} && find /var/lib/etcd -mindepth 1 -delete", timeout=SECONDS)


def _remove_old_data(site: Site) -> None:
    if site.case.has_services:
        site.services.remove_old_data()


def write_after_backup(site: Site) -> None:
    """Make the data differ from the newest backup and from the snapshot."""
    save_backup(site)
    save_snapshot(site)
    _remove_old_data(site)
    site.add_key()


def check_keys(site: Site) -> None:
    """Check without trusting the program that every member has the data."""
    site.check_keys()


def save_archive(site: Site) -> None:
    """Save the image of the later release as `docker save` does, once."""
    if not (site.directory / "images").exists():
        save_image(site.later_release, f"{ETCD_IMAGE}:{site.later_release}", site.directory / "images")


def remove_image(site: Site) -> None:
    """Save that archive, and remove its image from the hosts."""
    save_archive(site)
    site.lab.each(lambda node: node.run(f"{_IMAGES} rm --sync {ETCD_IMAGE}:{site.later_release}"))


def check_image(site: Site) -> None:
    """Check that every host has the image of the later release."""
    site.lab.each(lambda node: node.run(f"{_IMAGES} ls -q | grep -Fx {ETCD_IMAGE}:{site.later_release}"))


def remove_spare_lab(site: Site) -> None:
    """Remove the lab that `lab up` creates."""
    site.spare_lab.down()


def create_spare_lab(site: Site) -> None:
    """Create the lab that `lab down` removes, unless it is there."""
    if not site.spare_lab.is_up():
        site.spare_lab.up()


def delete_namespace(site: Site) -> None:
    """Create a namespace with ConfigMaps, and delete it. Set the value `namespace`."""
    node = site.lab.nodes[0]
    namespace = site.values["namespace"] = f"shop-{secrets.token_hex(4)}"
    items = [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"settings-{number}"}, "data": {"key": "value"}}
        for number in range(DELETED_OBJECTS)
    ]
    node.write("/root/objects.json", json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    node.run(f"kubectl create namespace {namespace}", timeout=SECONDS)
    node.run(f"kubectl create --namespace {namespace} --filename /root/objects.json", timeout=SECONDS)
    node.run(f"kubectl delete namespace {namespace}", timeout=SECONDS)


def check_namespace(site: Site) -> None:
    """Check that the last ConfigMap is back."""
    name = f"settings-{DELETED_OBJECTS - 1}"
    site.lab.nodes[0].run(f"kubectl get configmap {name} --namespace {site.values['namespace']}")


def add_former_member(site: Site) -> None:
    """Give the API server an endpoint that no member has. With one member, its list would already be complete."""
    node = site.lab.nodes[0]
    former = f"https://{site.lab.registry_address}:2379"  # This lab host runs no etcd.
    edit = f"sed 's#--etcd-servers=.*#&,{former}#' {_APISERVER_MANIFEST} >/root/apiserver.yaml"
    node.run(f"{edit} && mv /root/apiserver.yaml {_APISERVER_MANIFEST}")
    ready = f"crictl ps -q --name kube-apiserver | xargs crictl inspect | grep -q {former} && kubectl get --raw /readyz"
    _wait_until(lambda: node.run(ready, check=False).returncode == 0, "a new API server", 3 * PATIENCE)


def write_object_after_backup(site: Site) -> None:
    """Create an object that the newest backup lacks."""
    save_backup(site)
    site.lab.nodes[0].run("kubectl create configmap later")


def check_object_is_gone(site: Site) -> None:
    """Check that the API server answers, with the data of the backup."""
    if site.lab.nodes[0].run("kubectl get configmap later --ignore-not-found").stdout:
        raise RunFailed("expected the data of the backup, found a later object")


def _wait_until(is_true: Callable[[], bool], what: str, seconds: float = PATIENCE) -> None:
    deadline = time.monotonic() + seconds
    while not is_true():
        if time.monotonic() > deadline:
            raise RunFailed(f"expected {what} within {seconds} s")
        time.sleep(0.2)
