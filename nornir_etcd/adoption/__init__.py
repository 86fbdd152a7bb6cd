"""Takes over a running cluster: recognises the tool that built it, and writes a workspace for it.

Commands that change a cluster need an inventory with its members, paths and certificates. For a cluster that another
tool has built, these have to be read from its hosts. Adoption changes nothing there, and a new workspace only gets its
place once it is complete.

For example, `nornir-etcd adopt root@master-1` finds kubeadm's annotation in the static Pod on that host. It asks etcd
for the member list with a client certificate from the host, and reads master-2 and master-3 too. Then it writes an
inventory of the three hosts with `etcd_preset: kubeadm`, and the certificates that the controller needs.

Begin with `adopt.adopt`. `session` logs in, `reading` reads the hosts into the values of `host_facts`, and `search`
finds all members. `origin` recognises the tool, and `variables` and `members` build the inventory. `additions` adds new
members to an existing workspace.
"""
