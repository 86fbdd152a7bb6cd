"""Sums up a member's log on its host, because a log may have gigabytes, and may quote values.

The log is read backwards. So a short period costs little in any log, and a time limit only loses the oldest entries.

Begin with `read.py`. `locate.sh` finds the log, and `sources.sh` sends it to one awk program: `lines.awk` restores
etcd's lines, `times.awk` dates them, `messages.awk` and `requests.awk` recognize events, and `sums.awk` adds them up.
`answer.py` parses the result.
"""
