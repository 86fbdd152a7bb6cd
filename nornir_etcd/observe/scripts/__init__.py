r"""The shell scripts that read a host, and the parsers for their output.

Each SSH command costs a round trip, so `survey.Survey` joins the .sh files into one script. Any command in it may fail
on some host, and that must not spoil the other results. So the output of each command is a named part with its own exit
code, between marker lines with a random token. A part that failed or is missing is read as unknown:

>>> from nornir_etcd.observe.scripts.answer import split
>>> output = split("\nTOKEN begin uid\n0\nTOKEN end uid 0\n", "TOKEN")
>>> output.read("uid", int)
0
>>> type(output.read("hostname", str)).__name__
'Unknown'

Begin with the function `survey` at the end of survey.sh, and then read `Survey.parse`.
"""
