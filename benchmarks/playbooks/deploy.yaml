---
- name: Deploy etcd from finished files
  hosts: etcd
  gather_facts: false
  vars:
    modes: {ca.pem: "0644", etcd.pem: "0644", etcd-key.pem: "0600"}
  tasks:
    - name: Create directories
      ansible.builtin.file: {path: "{{ item }}", state: directory, mode: "0700"}
      loop: ["{{ pki }}/etcd", /var/lib/etcd/member]

    - name: Copy certificates
      ansible.builtin.copy:
        src: "{{ inventory_hostname }}/{{ item }}"
        dest: "{{ pki }}/etcd/{{ item }}"
        mode: "{{ modes[item] }}"
      loop: "{{ modes | list }}"

    - name: Link certificates for clients
      ansible.builtin.file: {path: "{{ pki }}/{{ item }}", src: "etcd/{{ item }}", state: link}
      loop: "{{ modes | list }}"

    - name: Copy the manifest
      ansible.builtin.copy: {src: "{{ inventory_hostname }}/etcd.yaml", dest: "{{ manifest }}", mode: "0600"}

    # A loop on the host is quicker than `until`, which starts a module for each try.
    - name: Wait until the member is healthy
      ansible.builtin.shell: "{{ await_health }}"
      changed_when: false
