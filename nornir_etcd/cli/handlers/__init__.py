"""The work of the commands. A command imports its handler only when it runs, so handlers may load heavy packages.

A handler takes the values of its command's options, which the command's help describes. It prints the result, and
raises `SystemExit` to set an exit code. All runbooks share three modules, in this order: `startup` checks the options
and loads Nornir, `arguments` converts the options, and `runbook` runs the runbook and prints its report.
"""
