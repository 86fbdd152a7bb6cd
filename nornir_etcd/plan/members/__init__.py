"""Plans membership changes: which members join, leave or are repaired, and in which order.

Adding or removing a voter changes the quorum, so the wrong order can stop a cluster. Members therefore change one at a
time, and a new member joins as a learner, which does not count for the quorum until it is promoted.

For example, the inventory replaces the dead host c by d. `differences.py` finds that c leaves and d joins, `order.py`
puts the removal first, and `planner.py` turns the changes into steps. Read the modules in that order.
"""
