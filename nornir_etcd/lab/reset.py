"""Resets a lab between two tests, which is quicker than a new lab."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial

from nornir_etcd.lab.lab import Lab
from nornir_etcd.lab.processes import share_processor


def wipe_hosts(lab: Lab) -> Lab:
    """Switch every host on, wipe it, and make its kubelet quick. Return the lab."""
    names = [node.name for node in lab.nodes]
    for name in ("registry", *names):
        if not lab.is_running(name):
            lab.start(name)
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(_wipe, lab), names))
    lab.set_delay("0.2")
    share_processor()  # The end of another lab may have removed the setting.
    return lab


def _wipe(lab: Lab, name: str) -> None:
    """Wipe a host, even if a test that has failed has left its kubelet paused. Otherwise all later tests would fail."""
    lab.run(name, "pkill -CONT -x kubelet", check=False)
    lab.wipe(name)
