"""Reads users' Python files without running them, and loads the one that takes the place of a command.

A plain script may change hosts as soon as it is imported. So `names` and `calls` find out from its syntax tree what it
would do, and `workspace_file` only imports a file that defines a runbook and starts nothing. Begin reading there.
"""
