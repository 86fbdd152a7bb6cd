"""The gate decides for every command whether a member may be stopped, paused or otherwise disturbed now.

A cluster can change between planning and acting, so the gate is asked twice: for the whole plan before it begins, and
on a new observation before each wave that disturbs a member. For example, a rolling restart of three healthy members
passes at first. If a member fails meanwhile, the next restart is refused with `quorum.lost`.

Begin with `question.py` for the types, then read the table in `dangers.py`. `steps.py` turns steps into questions. The
other modules check the individual dangers.
"""
