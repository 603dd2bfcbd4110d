"""Starts the programs and their peers, and watches them."""

import re
import subprocess
import threading
import time
from contextlib import ExitStack
from pathlib import Path

# Keep-alive gives a silent connection up within 35 s.
DEADLINE = 60

# Starts need the processor. All at once, they would use up the programs' timeouts.
STARTING = threading.Semaphore(2)


class Failure(Exception):
    """A program has not done what its release documents."""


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

    def expect(self, pattern: str, line: str | None = None) -> re.Match[str]:
        """Wait for output. Type `line` every second until then."""
        began = time.monotonic()
        typed = 0
        while True:
            has_ended = self.child.poll() is not None
            if found := self.find(pattern):
                return found

            waited = time.monotonic() - began
            if has_ended or waited > DEADLINE:
                raise Failure(f"{self.log.name} lacks {pattern!r}")
            if line and typed <= waited:
                self.type(line)
                typed += 1
            time.sleep(0.1)
