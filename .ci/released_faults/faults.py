"""Pauses, restarts or stops the peer of a documented program amid a conversation."""

import signal
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from .building import WORK
from .documented import Program, build
from .process import DEADLINE, STARTING, Failure, Peer, Process

# Seconds. Failover begins after 3 s of silence, and a ping or negotiation has 10 s.
PAUSE = 6
# A cancelled node ends within 3 s. The rest is for a busy machine.
INTERRUPT_DEADLINE = 6


@dataclass(frozen=True)
class Trial:
    """A program, and one fault of its peer."""

    program: Program
    command: list[str]
    fault: str

    def __str__(self) -> str:
        return f"{self.program.name} {self.fault}"

    @property
    def folder(self) -> Path:
        return WORK / self.program.name / self.fault


def start_until_stop(stack: ExitStack, trial: Trial, ip: str) -> tuple[Process, Peer]:
    """Return the program and its peer, which has stopped amid their conversation."""
    stop_at = trial.program.stop_at
    options = ["--stop-at", stop_at] if stop_at else []
    peer = Peer(stack, trial.folder / "peer.key", ip, *options)
    address = peer.address_for(trial.program.name)

    arguments = [it.replace("ADDRESS", address) for it in trial.program.arguments]
    program = Process(stack, trial.folder / "program.log", trial.command + arguments)
    if stop_at:
        peer.process.expect("^stopping$")
    else:
        program.expect("heard before", line="before")
        peer.process.child.send_signal(signal.SIGSTOP)
        program.type("during")
    return program, peer


def check_outcome(trial: Trial, program: Process) -> None:
    outcome = trial.program.outcomes[trial.fault]
    if outcome.code is None:
        types_again = trial.program.stop_at is None and trial.fault == "restart"
        program.expect(outcome.pattern, line="after" if types_again else None)
    else:
        program.end(INTERRUPT_DEADLINE if trial.fault == "interrupt" else DEADLINE)
        program.expect(outcome.pattern)

    code = program.child.poll()
    if code != outcome.code:
        raise Failure(f"its exit code is {code} instead of {outcome.code}")
    if outcome.forbidden and program.find(outcome.forbidden):
        raise Failure(f"it has printed {outcome.forbidden!r}")


def check_failover(trial: Trial, peer: Peer) -> None:
    """Check that the program dials beside its silent connection, unless it cannot."""
    if trial.program.has_one_socket:
        if peer.count_accepted() > 1:
            raise Failure("it was asked for a second socket")
        return

    for _ in range(30):
        if peer.count_accepted() > 1:
            return
        time.sleep(0.1)
    raise Failure("it has not dialed beside its silent connection")


def play(trial: Trial, ip: str) -> None:
    with ExitStack() as stack:
        with STARTING:
            program, peer = start_until_stop(stack, trial, ip)

        # Every fault begins with a silence, so that a failover would be under way.
        time.sleep(PAUSE)
        if program.child.poll() is not None:
            raise Failure(f"it has ended within a pause of {PAUSE} s")

        if trial.fault == "pause":
            peer.process.child.send_signal(signal.SIGCONT)
        elif trial.fault == "restart":
            peer.kill()
            peer.start_again()
        elif trial.fault == "vanish":
            check_failover(trial, peer)
        elif trial.fault == "interrupt":
            program.child.send_signal(signal.SIGINT)
        check_outcome(trial, program)


def trials_of(programs: list[Program]) -> list[Trial]:
    """Build the programs. Return a trial for each fault, the longest first."""
    trials = []
    for program in programs:
        command = build(program)
        trials += [Trial(program, command, fault) for fault in program.outcomes]
    return sorted(trials, key=lambda trial: trial.fault != "vanish")
