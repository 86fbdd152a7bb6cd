"""Watches members and hosts for a while, and reads their logs. Begin with `cluster.py`."""
