"""Creates the Ethernet devices `near` and `far`, and passes each frame from one to the other after a delay.

Prints a line once the devices exist. Unlike netem, this needs no kernel module.
"""

import argparse
import contextlib
import fcntl
import math
import os
import random
import select
import struct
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


class Direction:
    """One way of the wire: random loss, a queue that holds a round trip, then the delay."""

    def __init__(self, target: int, options: argparse.Namespace) -> None:
        self.target = target
        self.delay: float = options.milliseconds / 1000
        self.bytes_per_second: float = options.mbit * 1e6 / 8
        self.loss: float = options.loss / 100
        self.queue_ends = 0.0
        self.frames: deque[tuple[float, bytes]] = deque()

    def take(self, frame: bytes, now: float) -> None:
        starts = max(now, self.queue_ends)
        if starts - now > 2 * self.delay or random.random() < self.loss:
            return
        self.queue_ends = starts + len(frame) / self.bytes_per_second
        self.frames.append((self.queue_ends + self.delay, frame))

    def next_arrival(self) -> float:
        return self.frames[0][0] if self.frames else math.inf

    def deliver(self, now: float) -> None:
        while self.next_arrival() <= now:
            _, frame = self.frames.popleft()
            # A device that is not up yet loses the frame.
            with contextlib.suppress(OSError):
                os.write(self.target, frame)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("milliseconds", type=float, help="the delay of each way")
    parser.add_argument("--mbit", type=float, default=math.inf, help="per second")
    parser.add_argument("--loss", type=float, default=0, help="percent, each way")
    options = parser.parse_args()

    near = open_tap("near")
    far = open_tap("far")
    directions = {near: Direction(far, options), far: Direction(near, options)}
    print("ready", flush=True)

    while True:
        due = min(direction.next_arrival() for direction in directions.values())
        timeout = None if due == math.inf else max(0.0, due - time.monotonic())
        readable, _, _ = select.select([near, far], [], [], timeout)
        now = time.monotonic()
        for device in readable:
            directions[device].take(os.read(device, 65536), now)
        for direction in directions.values():
            direction.deliver(now)


if __name__ == "__main__":
    main()
