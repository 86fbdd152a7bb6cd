"""Finds out why a cluster is slow, from what its members, hosts and logs have shown during a watch.

One cause shows in many figures. A member whose CPU limit is too low also reports slow fsyncs, because it is stopped
while it times them. So each module first lists the suspects that its own figures show. `ranking` then drops those that
follow from another, and `symptoms` decides whether clients notice anything. Begin with `diagnosis`.
"""
