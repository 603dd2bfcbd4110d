"""Pauses, restarts or stops the peer of a documented program amid a conversation."""

import signal
import socket
import subprocess
import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from .building import PYTHON, ROOT, WORK
from .documented import Program
from .process import DEADLINE, STARTING, Failure, Process

# Seconds. Failover begins after 3 s of silence, and a ping or negotiation has 10 s.
PAUSE = 6
# A cancelled node ends within 3 s. The rest is for a busy machine.
INTERRUPT_DEADLINE = 6

# The state of a socket in /proc/net/tcp.
ESTABLISHED = "01"


@dataclass(frozen=True)
class Case:
    """One version of a program, and one fault of its peer."""

    program: Program
    release: str
    command: list[str]
    fault: str

    def __str__(self) -> str:
        return f"{self.release} {self.program.name} {self.fault}"

    @property
    def folder(self) -> Path:
        return WORK / self.release / self.program.name / self.fault


def start_peer(stack: ExitStack, case: Case, log: str, *arguments: str) -> Process:
    script = ROOT / ".ci/faulty_peer.py"
    command = [str(PYTHON), str(script), str(case.folder / "peer.key"), *arguments]
    return Process(stack, case.folder / log, command)


def start_until_stop(stack: ExitStack, case: Case, ip: str) -> tuple[Process, Process]:
    """Return the program and its peer, which has stopped amid their conversation."""
    stop_at = case.program.stop_at
    peer = start_peer(stack, case, "peer.log", ip, "0", *([stop_at] if stop_at else []))
    address = peer.expect(r"^listening on (\S+)\n")[1].replace("/ws/", "/")
    if case.program.name.endswith(".mjs"):
        address = address.replace("/p2p/", "/ws/p2p/")

    arguments = [it.replace("ADDRESS", address) for it in case.program.arguments]
    program = Process(stack, case.folder / "program.log", case.command + arguments)
    if stop_at:
        peer.expect("^stopping$")
    else:
        program.expect("heard before", line="before")
        peer.child.send_signal(signal.SIGSTOP)
        program.type("during")
    return program, peer


def check_outcome(case: Case, program: Process) -> None:
    outcome = case.program.outcomes[case.fault]
    if outcome.code is None:
        types_again = case.program.stop_at is None and case.fault == "restart"
        program.expect(outcome.pattern, line="after" if types_again else None)
    else:
        assert program.child.stdin
        program.child.stdin.close()
        deadline = INTERRUPT_DEADLINE if case.fault == "interrupt" else DEADLINE
        try:
            program.child.wait(deadline)
        except subprocess.TimeoutExpired:
            raise Failure(f"it has not ended in {deadline} s") from None
        program.expect(outcome.pattern)

    code = program.child.poll()
    if code != outcome.code:
        raise Failure(f"its exit code is {code} instead of {outcome.code}")
    if outcome.forbidden and program.find(outcome.forbidden):
        raise Failure(f"it has printed {outcome.forbidden!r}")


def count_connections(ip: str) -> int:
    """Count the TCP connections to `ip`, also those that its process has not accepted."""
    local = f"{int.from_bytes(socket.inet_aton(ip), sys.byteorder):08X}:"
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
    # A table that changes while it is read can repeat a row.
    remotes = {
        row[2] for row in rows if row[1].startswith(local) and row[3] == ESTABLISHED
    }
    return len(remotes)


def check_failover(case: Case, ip: str) -> None:
    """Check that the program dials beside its silent connection, unless it cannot."""
    if case.release in case.program.has_one_socket:
        if count_connections(ip) > 1:
            raise Failure("it was asked for a second socket")
        return

    for _ in range(30):
        if count_connections(ip) > 1:
            return
        time.sleep(0.1)
    raise Failure("it has not dialed beside its silent connection")


def play(case: Case, ip: str) -> None:
    with ExitStack() as stack:
        with STARTING:
            program, peer = start_until_stop(stack, case, ip)

        # Every fault begins with a silence, so that a failover would be under way.
        time.sleep(PAUSE)
        if program.child.poll() is not None:
            raise Failure(f"it has ended within a pause of {PAUSE} s")

        if case.fault == "pause":
            peer.child.send_signal(signal.SIGCONT)
        elif case.fault == "restart":
            port = peer.expect(r"^listening on \S+/tcp/(\d+)")[1]
            peer.child.kill()
            peer.child.wait()
            start_peer(stack, case, "restarted.log", ip, port).expect("^listening on")
        elif case.fault == "vanish":
            check_failover(case, ip)
        elif case.fault == "interrupt":
            program.child.send_signal(signal.SIGINT)
        check_outcome(case, program)
