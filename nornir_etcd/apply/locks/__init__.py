"""Prevents two operators from changing the same cluster at the same time.

Begin with `cluster`, which explains the design. It combines a file lock on each host (`host_lock`) with a leased key in
etcd (`etcd`). `holder` describes who holds a lock.
"""
