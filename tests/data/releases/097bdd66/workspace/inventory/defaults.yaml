---
# Variables for all hosts in all groups. Values in hosts.yaml and groups.yaml take precedence.
data: {}
