"""How etcd is deployed on a host: the deploy modes, their files, and the runtimes that start etcd.

etcd may run as a static Pod, as a systemd service, or as a process that some other program has started. The rest of
nornir-etcd needs the same answers in each case: which flags the member has, how to change them, and how to restart it.

Everything that decides how a member starts is one text, its *definition*: the manifest of a static Pod, or a unit with
all the files that the unit refers to. The invariant: an edit changes only the requested flags and release, and keeps
every other byte. If that is not possible, the edit raises ValueError instead of guessing.

For example, kubespray's unit reads `ETCD_SNAPSHOT_COUNT=10000` from /etc/etcd.env. `Service.flags` reports that as
`{"snapshot-count": "10000"}`, and `Service.edited` changes that line of that file. In kubeadm's manifest, the same
methods of `StaticPod` read and change the argument `--snapshot-count=10000`.

Begin with `modes/base.py`, the interface. `files/` parses and edits definitions. `runtimes/` builds the shell commands
for containerd, Docker and systemd, and parses their output.
"""
