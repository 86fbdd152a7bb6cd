"""Restores backups into a temporary etcd, to prove them."""
