"""The emulated board, its collector and the link between them. Works only inside `interop/netns`."""

import os
import re
import subprocess
import sys
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Self

LINK = "board"
COLLECTOR_IP = "10.3.0.1"
COLLECTOR_PORT = 4001
# As in src/main.rs.
BOARD_IP = "10.3.0.2"

# Ends a run that hangs, in seconds. No check depends on speed.
TIMEOUT = 180


class LabError(Exception):
    """A program has not done what was expected."""


def ip(command: str) -> None:
    """Changes the network."""
    subprocess.run(["ip", *command.split()], check=True)


def create_link() -> None:
    """Creates the TAP device that is the other end of the board's Ethernet cable."""
    if os.environ.get("SEPTA_NETNS") != "1":
        sys.exit("this would change the machine's network: use examples/firmware/run")
    ip(f"tuntap add {LINK} mode tap")
    ip(f"address add {COLLECTOR_IP}/24 dev {LINK}")
    ip(f"link set {LINK} up")


class Program:
    """A running program, whose lines of output are shown and kept."""

    def __init__(self, name: str, command: Sequence[str | Path], folder: Path) -> None:
        self.name = name
        self.lines: list[str] = []
        self._has_ended = False
        self._changed = threading.Condition()
        self.process = subprocess.Popen(
            command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def kill(self) -> None:
        """Ends the program as a power cut would."""
        self.process.kill()
        self.process.wait()
        self._reader.join()

    def wait_for(self, pattern: str, start: int = 0) -> re.Match[str]:
        """Returns the first match in the lines from number `start` on, once there is one."""

        def search() -> re.Match[str] | None:
            for line in self.lines[start:]:
                if match := re.search(pattern, line):
                    return match
            return None

        with self._changed:
            self._changed.wait_for(lambda: search() or self._has_ended, TIMEOUT)
            if match := search():
                return match
        outcome = "has ended" if self._has_ended else f"has run for {TIMEOUT} s"
        raise LabError(f"the {self.name} {outcome} without printing {pattern!r}")

    def _read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            print(f"{self.name:>9}: {line}", end="", flush=True)
            with self._changed:
                self.lines.append(line.rstrip())
                self._changed.notify_all()

        with self._changed:
            self._has_ended = True
            self._changed.notify_all()


class Collector(Program):
    """collector.py. It keeps its key in `folder`, and leaves its address there for the board."""

    def __init__(self, folder: Path) -> None:
        script = Path(__file__).parent.parent / "collector.py"
        command = [sys.executable, str(script), COLLECTOR_IP, str(COLLECTOR_PORT), "collector.key"]
        super().__init__("collector", command, folder)
        self.address = self.wait_for(r"listening on (\S+)")[1]
        self.peer = self.address.rpartition("/")[2]
        (folder / "collector").write_text(self.address)


class Board(Program):
    """The firmware in QEMU. The files of `folder` stand for its flash."""

    def __init__(self, firmware: Path, folder: Path) -> None:
        command = ["qemu-system-arm", "-machine", "mps2-an386", "-kernel", str(firmware), "-semihosting"]
        command += ["-nic", f"tap,ifname={LINK},script=no,downscript=no"]
        command += ["-display", "none", "-monitor", "none", "-serial", "none"]
        super().__init__("board", command, folder)
        self.address = self.wait_for(r"listening on (\S+)")[1]
        self.peer = self.address.rpartition("/")[2]
