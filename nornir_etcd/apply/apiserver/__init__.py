"""Reconfigures and restarts the Kubernetes API servers that run on the members' hosts.

An API server's manifest belongs to another tool, such as kubeadm. So it is read again before each edit, and a copy of
it is kept. For example, if an API server does not start with a new --etcd-servers, its manifest is rolled back.

Begin with the tasks in `configure`. They use `pod` to replace the manifest.
"""
