"""Tasks that act on a host rather than on its etcd member: running a shell command, and rebooting."""
