---
- name: Verify etcd
  hosts: etcd
  gather_facts: false
  tasks:
    - name: Read the member, its files and its container
      ansible.builtin.shell: "{{ read_member }}"
      changed_when: false
