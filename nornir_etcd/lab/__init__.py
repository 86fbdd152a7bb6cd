"""Creates test hosts on this machine, with network namespaces, sshd, containerd, static Pods and a registry.

Testing an operation on etcd needs several hosts that can be switched off and on. A lab provides them without virtual
machines: each host is a set of Linux namespaces with its own address, processes and disk. A host sees the machine's
system directories read-only or through overlays, so it does not change the machine's files. `down` removes everything
that `up` created, even if the process that created it was killed.

For example, as root:

    lab = Lab("mine", hosts=3)
    lab.up()             # node-1, node-2 and node-3 accept SSH logins
    lab.kill("node-2")   # like a power cut: the disk stays
    lab.start("node-2")
    lab.down()

In this package, "the machine" is the real computer, and a "host" or "node" is simulated on it. Begin reading at
`lab.py`, then `node.py` and `provision.py`. `host/` has the programs that run the hosts. `clusters/` and `kubernetes/`
build clusters on them as other tools do.
"""

from nornir_etcd.lab.lab import Lab
from nornir_etcd.lab.machine import LabError
from nornir_etcd.lab.node import Node

__all__ = ["Lab", "LabError", "Node"]
