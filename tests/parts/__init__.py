"""`make faults`: all tests with TRIES=all, in numbered parts, with results that are kept.

`plan`, `seconds`, `results`, `table` and `page` decide and format, from data alone. `tree`, `store` and `record` read
and write files. `processes` starts pytest, which loads `plugin` and `scripts`. `__main__` is the command.
"""


class PartsError(Exception):
    """The command cannot continue. The message is one line: what is wrong, and the remedy."""
