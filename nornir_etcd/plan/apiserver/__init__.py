"""Plans changes to the Kubernetes API servers that run as static Pods on the members' hosts.

An API server's manifest names its etcd endpoints and certificate files, so it becomes outdated when the members or the
CA change. Editing the manifest restarts the API server. Therefore only one is changed at a time, while the others keep
serving.

For example, node4 replaces node3. After node4 has joined and before node3 leaves, the API server on node1 gets node1,
node2 and node4 as its --etcd-servers. The API server on node2 follows in the next wave.

Begin with `endpoints`, which has the rules. `owners` maps URLs to members, and `reliance` finds the API servers that
fail when a member stops. `availability` finds out whether any API server is left then.
"""
