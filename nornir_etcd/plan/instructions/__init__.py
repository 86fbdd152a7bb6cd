"""Writes manual instructions for an operator, for the case that a command cannot change the cluster itself.

The instructions use the planners' rules, so that they do not advise a change that is known to be unsafe. Each command
has a function that takes the expected and the observed state. It returns one line: the numbered steps, or what must be
corrected first.

For example, if a flag differs from the inventory, the steps for each member are: wait for `safe-to-stop`, edit the
flag, restart etcd. The leader comes last. Begin with that function, `deployment.flag_instructions`.
"""
