"""Delays a host's IPv4 packets to some addresses, without netem. Its arguments are the seconds and the addresses.

Routes lead the packets into a TUN device, and a raw socket sends them on. Device and routes go with this process.
"""

from __future__ import annotations

import fcntl
import os
import select
import socket
import struct
import subprocess
import sys
import time
from collections import deque

DEVICE = "tun0"
# These constants are from linux/if_tun.h.
TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000


def _forward(tun: int, sender: socket.socket, seconds: float) -> None:
    waiting: deque[tuple[float, bytes]] = deque()
    while True:
        timeout = max(0, waiting[0][0] - time.monotonic()) if waiting else None
        if select.select([tun], [], [], timeout)[0]:
            packet = os.read(tun, 2**16)
            if packet[0] >> 4 == 4:  # The kernel also looks for IPv6 routers on a new device.
                waiting.append((time.monotonic() + seconds, packet))
        while waiting and waiting[0][0] <= time.monotonic():
            _, packet = waiting.popleft()
            sender.sendto(packet, (socket.inet_ntoa(packet[16:20]), 0))


def main() -> None:
    seconds, *addresses = sys.argv[1:]
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI))
    sender = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
    sender.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
    commands = [
        f"link set {DEVICE} txqueuelen 10000 up",
        *(f"route add {address} dev {DEVICE}" for address in addresses),
    ]
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)  # noqa: S607 - iproute2
    print("started", flush=True)  # noqa: T201 - the caller waits for it
    _forward(tun, sender, float(seconds))


if __name__ == "__main__":
    main()
