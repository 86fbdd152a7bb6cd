"""Cordons, drains and uncordons the Kubernetes node of a host.

Begin reading in `drain`. It reaches the node through `client`, and `marker` lets a later run find its cordon.
"""
