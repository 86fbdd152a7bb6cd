"""Renders and writes the definitions of members (static Pod manifests or systemd units), and waits for their start.

A changed definition restarts its member, which may then fail to start. So the same input always renders the same bytes,
a definition is only written if it differs, and the previous definition stays on the host for a rollback.

For example, after a flag is changed in the inventory, `render` produces the new manifest for the plan. `write` saves
the current manifest as etcd.yaml.former and writes the new one. `await_member` then waits until a new container answers
a linearizable read. Read these three modules first.
"""
