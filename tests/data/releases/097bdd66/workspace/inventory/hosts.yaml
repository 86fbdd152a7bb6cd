---
# The members of your etcd clusters, one entry for each. Replace the addresses with your own.
# Variables set here (data:) take precedence over groups.yaml.

node-1:
  hostname: 10.77.0.11
  groups: [etcd]

node-2:
  hostname: 10.77.0.12
  groups: [etcd]

node-3:
  hostname: 10.77.0.13
  groups: [etcd]
  # data:
  #   etcd_address: 10.0.0.13  # address for clients and members, if it is not the hostname
  #   etcd_member: absent  # `members apply` removes the member and clears the host
