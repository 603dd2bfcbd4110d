"""Starts the programs and their peers, and watches them."""

import re
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack
from pathlib import Path

from .building import PYTHON, ROOT

# Keep-alive gives a silent connection up within 35 s.
DEADLINE = 60

# Starts need the processor. All at once, they would use up the programs' timeouts.
STARTING = threading.Semaphore(2)

# The state of an open socket in /proc/net/tcp.
ESTABLISHED = "01"


class Failure(Exception):
    """A program has not done what the release documents."""


class Process:
    """A child whose output goes to a file. It is killed when `stack` closes."""

    def __init__(self, stack: ExitStack, log: Path, command: list[str]) -> None:
        self.log = log
        with log.open("w") as file:
            self.child = subprocess.Popen(
                command,
                # A program can create files, such as its key.
                cwd=log.parent,
                stdin=subprocess.PIPE,
                stdout=file,
                stderr=file,
                bufsize=0,
            )
        stack.enter_context(self.child)
        stack.callback(self.child.kill)

    def find(self, pattern: str) -> re.Match[str] | None:
        return re.search(pattern, self.log.read_text(errors="replace"), re.MULTILINE)

    def type(self, line: str) -> None:
        assert self.child.stdin
        try:
            self.child.stdin.write(f"{line}\n".encode())
        except BrokenPipeError:
            raise Failure("it has ended while it had input") from None

    def expect(
        self, pattern: str, line: str | None = None, within: float = DEADLINE
    ) -> re.Match[str]:
        """Wait for output. Type `line` every second until then."""
        began = time.monotonic()
        typed = 0
        while True:
            has_ended = self.child.poll() is not None
            if found := self.find(pattern):
                return found

            waited = time.monotonic() - began
            if has_ended or waited > within:
                raise Failure(f"{self.log.name} lacks {pattern!r} after {waited:.0f} s")
            if line and typed <= waited:
                self.type(line)
                typed += 1
            time.sleep(0.1)

    def end(self, within: float) -> int:
        """End the input, and return the exit code."""
        assert self.child.stdin
        self.child.stdin.close()
        try:
            return self.child.wait(within)
        except subprocess.TimeoutExpired:
            raise Failure(f"it has not ended in {within} s") from None


class Peer:
    """A faulty_peer.py, which keeps its key and its port when it restarts."""

    def __init__(
        self, stack: ExitStack, key_file: Path, ip: str, *options: str
    ) -> None:
        self.stack = stack
        self.key_file = key_file
        self.ip = ip
        self.starts = 0
        self.process = self._start("0", *options)

        printed = self.process.expect(r"^listening on \S+/tcp/(\d+)\S*/p2p/(\S+)\n")
        self.port, self.id = printed.groups()

    def _start(self, port: str, *options: str) -> Process:
        self.starts += 1
        script = ROOT / ".ci/faulty_peer.py"
        command = [str(PYTHON), str(script), str(self.key_file), self.ip, port]
        log = self.key_file.with_suffix(f".{self.starts}.log")
        return Process(self.stack, log, [*command, *options])

    def address_for(self, program: str) -> str:
        """Return the address that the program of this name can dial."""
        transport = "/ws" if program.endswith(".mjs") else ""
        return f"/ip4/{self.ip}/tcp/{self.port}{transport}/p2p/{self.id}"

    def kill(self) -> None:
        self.process.child.kill()
        self.process.child.wait()

    def start_again(self) -> None:
        self.process = self._start(self.port)
        self.process.expect("^listening on")

    def count_accepted(self) -> int:
        """Count its connections, also those that its process has not accepted."""
        # A table that changes while it is read can repeat a row.
        remotes = {
            remote
            for local, remote, state in tcp_sockets()
            if local == self._socket_address() and state == ESTABLISHED
        }
        return len(remotes)

    def _socket_address(self) -> str:
        ip = int.from_bytes(socket.inet_aton(self.ip), sys.byteorder)
        return f"{ip:08X}:{int(self.port):04X}"


def tcp_sockets() -> list[list[str]]:
    """Return the local address, the remote address and the state of each socket."""
    lines = Path("/proc/net/tcp").read_text().splitlines()
    return [line.split()[1:4] for line in lines]
