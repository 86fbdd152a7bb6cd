"""Helpers that know nothing of etcd."""
