"""Watches what a host's kernel counts. Begin with `watch.py`.

`watch.sh` runs two samplers, which are written in awk. `member.awk` reads the member and the host's totals at each
tick. `neighbours.awk` scans all processes and clients, less often if that is expensive. They are separate, so that a
slow scan does not look like a host that stood still. Both print records as they go, and the other modules parse these.
"""
