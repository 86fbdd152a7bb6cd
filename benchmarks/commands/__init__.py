"""Times every command: from the command line, as a function in a running Python, and by hand.

`rows` lists the commands, and `cases` the clusters. `measure` runs the rows of a case on a `site`, with the steps in
`preparations` and the jobs in `manual`. `results` saves the times, and `table` formats them.

Each command has real work, and must exit with 0. A command that changes no cluster and takes less than 4 s runs at
least three times. The Pods form clusters of three, each with a database of the case's size. The objects are generated
from a seed that changes every day. Slow commands in the further cases, and the functions of commands that take 12 s or
more, need `--thorough`. `--commands small large --rows 'backup*'` selects cases and rows.
"""
