"""Runs scripts, copies files and forwards ports over SSH.

A run sends many small scripts to each host. A login for each would cost several round trips, and an interactive shell
would mix prompts into the output. Scripts and their input may also contain secrets.

The invariant: scripts, file copies and tunnels share the host's single SSH session, each on its own channel. A script
and its input are sent on stdin, so they do not appear in the command line that sshd starts.

For example, the first `run_script` on a host logs in and finds out whether sudo is needed. It then opens an exec
channel, starts sh as root and sends the script. The second call only opens another channel. If the session has died in
between, the second call logs in again.

Begin with `run.py` (scripts) and `session.py` (the login). `push.py` writes small files atomically, `upload.py`
and `download.py` copy large files, and `tunnel.py` forwards ports. `passwords.py` decides which passwords a
host is sent.
"""
