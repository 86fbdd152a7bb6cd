"""The `crictl` command on lab hosts: a thin client for the server in gateway.py, because imports delay every call."""

import _socket
import sys

CRICTL_SOCKET = "/run/nornir-etcd-lab/crictl.sock"


def main() -> None:
    """Have the server run the command with our arguments and streams. Without a server, run it here."""
    server = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    streams = b"".join(number.to_bytes(4, sys.byteorder) for number in range(3))
    try:
        server.connect(CRICTL_SOCKET)
        server.sendmsg(["\0".join(sys.argv).encode()], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)])
        code = server.recv(1)
    except OSError:  # Only root may connect to the server.
        code = b""
    if code:
        sys.exit(code[0])
    from nornir_etcd.lab.host import crictl_commands  # noqa: PLC0415 - see above

    crictl_commands.run_crictl()
