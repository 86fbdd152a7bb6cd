"""The facts that an observation only reads on request, because they take time.

Every observation has each host's files, data directory, sockets and containers, and each member's status, member list,
alarms and certificates. A check or a planner declares which of the other facts it `needs`, and a run reads all that
its checks and its planner need at once.

Three rules keep an omission from doing harm. A planner gets all facts of the hosts unless it names fewer, and so does a
user's check. If a host or a member shows a problem, the hosts are read again in full, because a remedy may draw on any
fact. And the gate refuses an observation that lacks any of its facts (`plan.gate.dangers.gate_facts`).

>>> from nornir_etcd.model.facts import Fact
>>> Fact.BOOT in Fact.HOST, Fact.METRICS in Fact.HOST
(True, False)
"""

from enum import Flag, auto


class Fact(Flag):
    """A set of facts. Combine them with `|`."""

    NONE = 0

    IMAGES = auto()
    """The images on a host and their digests. For a service, these are the checksums of etcd's binaries."""
    PACKAGES = auto()
    """The OS packages of a service's unit and binary."""
    KEYS = auto()
    """The public halves of the private keys on a host."""
    START = auto()
    """The command and the files with which a running member was started."""
    BOOT = auto()
    """What a host would mount and start at its next boot."""
    KUBELET = auto()
    """The kubelets of a host, and the other manifests beside etcd's."""
    SPACE = auto()
    """The free space on a host, and the files that could be deleted."""
    TOOLS = auto()
    """The programs that a host lacks, its container runtimes, and the folders that etcd's user cannot enter."""
    PEERS = auto()
    """Whether a host can connect to the peer ports of the other members."""

    HANDSHAKES = auto()
    """Whether the other members accept a member's certificate. This needs `PEERS`."""
    EXPOSURE = auto()
    """What a member serves without a certificate, on all its sockets."""
    LOGS = auto()
    """The log of a member that has crashed, and the entries that show when a problem began."""

    AUTH = auto()
    """Whether authentication by user and role is on."""
    METRICS = auto()
    """A member's metrics and probes, its compact revision, and the cluster's version."""
    LATENCY = auto()
    """The latency of a member's disk between two scrapes. This needs `METRICS`."""
    HASHES = auto()
    """Those hashes of the members' keys that no client has to wait for. This needs `METRICS`."""

    INSTALLED = IMAGES | PACKAGES
    """What a task needs to know before it changes a host."""
    GATE = IMAGES | KEYS | START | BOOT | KUBELET | SPACE | TOOLS | PEERS
    """What the safety checks need before a member stops. They refuse an observation that lacks any of it."""
    HOST = GATE | PACKAGES
    """All that the script on a host shows about the host."""
    DEEP = HANDSHAKES | LOGS | AUTH | METRICS | HASHES
    """What makes an observation deep. A planner needs it if it judges the members' data or releases."""
    ONLY_READING = EXPOSURE | LATENCY
    """What only a command without a planner reads. After a change, the latency would only show a member's start."""
    ALL = HOST | DEEP | ONLY_READING
