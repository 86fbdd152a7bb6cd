"""Times every command: from the command line, as a function in a running Python, and by hand.

`rows` lists the commands, and `cases` the clusters. `measure` runs the rows of a case on a `site`, with the steps in
`preparations` and the jobs in `manual`. `results` saves the times, and `table` formats them.
"""
