"""Starts what a member would start next, beside the running one: `nornir_etcd.plan.start` says when and why.

A trial has the member's program, user, settings and files. It differs in three things:

- It has a network of its own with nothing but loopback, and is the only member of a new cluster there.
- Its data is an empty folder in memory. The member's data is hidden from it, and all other files are read-only.
- It ends after `etcd_health_timeout`, even if the controller is gone.
"""
