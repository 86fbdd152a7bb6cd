"""The lab's programs on a host: its init, a gateway to its runtime, and replacements for crictl and the kubelet.

A real kubelet takes 7 to 17 s to act on a changed manifest, and neither Debian nor PyPI has crictl or cri-dockerd. The
replacements imitate the behaviour that nornir-etcd depends on, while the container runtime and etcd are real. Only this
folder is copied to each host, so its modules must not import any other part of nornir_etcd.

For example, when etcd.yaml appears in /etc/kubernetes/manifests, `kubelet.py` parses it (`static_pod.py`) and starts a
thread for the Pod (`pod_worker.py`). That thread sends CRI calls to `gateway.py`, which passes them on to containerd or
Docker. `crictl ps` asks the same gateway, and so lists the new container.

Begin reading at `boot.py` for the start of a host, or at `kubelet.py` for its Pods.
"""
