"""Finds deleted objects of Kubernetes in etcd's history and in backups, and talks to API servers."""
