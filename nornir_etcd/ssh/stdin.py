"""Sends a script's stdin as fast as the host accepts it, without holding all of it in memory."""

from collections.abc import Iterable
from itertools import chain

import paramiko

_PACKET_BYTES = 32 * 1024  # This is the largest packet that OpenSSH accepts (CHAN_SES_PACKET_DEFAULT in channels.h).


class UnsentInput:
    """The part of a script's stdin that has not been sent yet. It is false when nothing is left.

    Args:
        channel: the script's channel.
        pieces: the input. A piece is only requested when the one before it has been sent.
    """

    def __init__(self, channel: paramiko.Channel, pieces: Iterable[bytes]) -> None:
        self._channel = channel
        self._pieces = chain(filter(None, pieces), [b""])
        self._piece = memoryview(next(self._pieces))

    def __bool__(self) -> bool:
        return bool(self._piece)

    def send_packet(self) -> bool:
        """Send one packet if the channel's window is open, and return whether that was done.

        If the script no longer reads, the rest of the input is dropped.
        """
        # After `start_command`, the window is below zero until the host opens it. paramiko only waits at zero.
        if not self._piece or not self._channel.send_ready():
            return False
        try:
            sent = self._channel.send(bytes(self._piece[:_PACKET_BYTES]))
        except OSError:
            sent = 0
        if not sent:
            self._piece = memoryview(b"")
            return False
        self._piece = self._piece[sent:] or memoryview(next(self._pieces))
        return True
