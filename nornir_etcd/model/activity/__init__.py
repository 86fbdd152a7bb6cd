"""What members, hosts and logs show over a period of time. `diagnose` finds the cause of slowness in it.

An observation describes one moment. Slowness only shows in how counters grow, so these types hold differences. All
times are seconds since the epoch, by the controller's clock. Begin with `cluster.py`.
"""
