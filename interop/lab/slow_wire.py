"""Creates the Ethernet devices `near` and `far`, and passes each frame from one to the other after a delay.

Usage: slow_wire.py MILLISECONDS. Prints a line once the devices exist. Unlike netem, this needs no kernel module.
"""

import contextlib
import fcntl
import os
import select
import struct
import sys
import time
from collections import deque

# From linux/if_tun.h.
TUNSETIFF = 0x400454CA
IFF_TAP = 0x0002
IFF_NO_PI = 0x1000


def open_tap(name: str) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(
        device, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TAP | IFF_NO_PI)
    )
    return device


def main() -> None:
    delay = int(sys.argv[1]) / 1000
    near, far = open_tap("near"), open_tap("far")
    other_end = {near: far, far: near}
    print("ready", flush=True)
    frames: deque[tuple[float, int, bytes]] = deque()
    while True:
        timeout = max(0.0, frames[0][0] - time.monotonic()) if frames else None
        readable, _, _ = select.select([near, far], [], [], timeout)
        for device in readable:
            frames.append(
                (time.monotonic() + delay, other_end[device], os.read(device, 65536))
            )
        while frames and frames[0][0] <= time.monotonic():
            _, device, frame = frames.popleft()
            # A device that is not up yet loses the frame.
            with contextlib.suppress(OSError):
                os.write(device, frame)


if __name__ == "__main__":
    main()
