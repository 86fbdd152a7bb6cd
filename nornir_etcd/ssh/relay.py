"""Connects to a temporary program that this run has started on a host, even if its sshd forwards no ports."""

import paramiko

from nornir_etcd.exceptions import RemoteError
from nornir_etcd.ssh.run import start_script
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.util.shell_scripts import load_scripts

_START_SECONDS = 30.0


class RelayingTunnel(Tunnel):
    """A tunnel that uses a script if sshd refuses a connection. The client must speak first, as with TLS."""

    def channel(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        """Return a forwarded channel, or else that of a script which is connected to the port."""
        try:
            return super().channel(address, port, timeout)
        except RemoteError:
            script = load_scripts("ssh/relay.sh", address=address, port=port)
            purpose = f"connect to port {port} without forwarding by sshd"
            channel, _ = start_script(self._host, self._config, script, deadline=_START_SECONDS, purpose=purpose)
            channel.settimeout(None)
            return channel
