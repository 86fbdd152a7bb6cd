"""Connects to a temporary program that this run has started on a host, even if its sshd forwards no ports."""

import paramiko

from nornir_etcd.exceptions import RemoteError
from nornir_etcd.ssh.run import start_script
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.util.shell_scripts import load_scripts

_START_SECONDS = 30.0


class RelayingTunnel(Tunnel):
    """A tunnel that relays through bash or nc on the host if sshd refuses to forward a port.

    The client must send data first, as it does in TLS.
    """

    def channel(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        """Open a forwarded channel to the port. If that fails, start relay.sh on the host and return its channel."""
        try:
            return super().channel(address, port, timeout)
        except RemoteError:
            script = load_scripts("ssh/relay.sh", address=address, port=port)
            purpose = f"connect to port {port} without forwarding by sshd"
            channel, _ = start_script(self._host, self._config, script, deadline=_START_SECONDS, purpose=purpose)
            channel.settimeout(None)
            return channel
