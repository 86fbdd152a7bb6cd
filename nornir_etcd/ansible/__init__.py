"""Reads hosts and variables from existing Ansible inventories: INI, YAML, group_vars, host_vars and playbooks.

The value of a variable depends on Ansible's precedence rules, on Jinja, on vaults and on ansible.cfg. To get the values
that Ansible would use, this package runs Ansible's own commands. It never connects to a host, and it writes no SSH or
sudo password into a workspace.

For example, the line `etcd-1 ansible_host=10.0.0.1 ansible_user=ops` in the group `etcd` becomes the Nornir host
`etcd-1` with the hostname 10.0.0.1 and the username `ops`. A variable that has no equivalent is reported in a note.

Begin reading at `members.load_members`. `ask.py` runs the commands, and `nornir_inventory.py` builds the result.

Ansible's rules are in https://docs.ansible.com/ansible/latest/inventory_guide/intro_inventory.html and
https://docs.ansible.com/ansible/latest/playbook_guide/playbooks_variables.html.
"""
