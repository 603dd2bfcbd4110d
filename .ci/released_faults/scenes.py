"""What happens to the programs of .ci/released_programs, and how soon they must react.

Most of them print "ready", and then "LINE: RESULT" for each line of input. The result
is the name of the server that has responded, or an error. The others print "closing"
once their peer has given them work, and "closed" when their node has ended.
"""

import signal
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from .process import DEADLINE, STARTING, Failure, Peer, Process

# Seconds. It is ample for a busy machine, and well below the shortest wait that it
# must tell apart: the 10 s of `open`, of a handshake and of a close without progress.
AT_ONCE = 6
# The programs pass this timeout with their requests.
TIMEOUT = 20
# That of requests in Python and JavaScript.
DEFAULT_TIMEOUT = 30
# It exceeds the 2 s after which a close gives up on a stream that carries nothing.
DELAY = 3


@dataclass(frozen=True)
class Stage:
    """Starts the processes of one case, and ends them when `stack` closes."""

    stack: ExitStack
    folder: Path
    ip: str
    name: str
    command: list[str]

    def server(self, name: str, *options: str) -> Peer:
        with STARTING:
            return Peer(self.stack, self.folder / f"{name}.key", self.ip, *options)

    def program(
        self, *servers: Peer, keeps: bool = False, until: str = "^ready$"
    ) -> Process:
        arguments = [server.address_for(self.name) for server in servers]
        if keeps:
            arguments.append("--keep")

        with STARTING:
            log = self.folder / "program.log"
            program = Process(self.stack, log, self.command + arguments)
            program.expect(until)
        return program


def ask(program: Process, line: str, result: str, within: float = AT_ONCE) -> None:
    program.type(line)
    check_result(program, line, result, within)


def check_result(program: Process, line: str, result: str, within: float) -> None:
    printed = program.expect(f"^{line}: (.*)\n", within=within)[1]
    if printed != result:
        raise Failure(f"the result of {line!r} is {printed!r} instead of {result!r}")


def ask_in_vain(program: Process, line: str, error: str) -> None:
    """Check that a request fails at its timeout, and neither sooner nor later."""
    began = time.monotonic()
    ask(program, line, error, within=TIMEOUT + AT_ONCE)
    waited = time.monotonic() - began
    if waited < TIMEOUT - 1:
        raise Failure(f"it has given up after {waited:.0f} s instead of {TIMEOUT} s")


def ask_through_restart(program: Process, server: Peer) -> None:
    program.type("away")
    time.sleep(DELAY)
    server.start_again()
    check_result(program, "away", "first", within=TIMEOUT)


def stop(server: Peer) -> None:
    """Kill a server, and wait until the program knows. A call before that is in doubt."""
    server.kill()
    deadline = time.monotonic() + DEADLINE
    while server.has_client():
        if time.monotonic() > deadline:
            raise Failure("it has not closed the socket of a server that was killed")
        time.sleep(0.2)
    # After a reset, the socket leaves the table before the program has read from it.
    time.sleep(1)


def check_exit(program: Process, code: int, within: float = AT_ONCE) -> None:
    if (actual := program.end(within)) != code:
        raise Failure(f"its exit code is {actual} instead of {code}")


def skips_absent_server(stage: Stage) -> None:
    """A server that was never connected costs one dial."""
    first = stage.server("first")
    second = stage.server("second")
    first.kill()

    program = stage.program(first, second)
    ask(program, "a", "second")
    ask(program, "b", "second")
    check_exit(program, 0)


def skips_stopped_server(stage: Stage) -> None:
    """At most one call waits for a server that has stopped, and it is used once back."""
    first = stage.server("first")
    program = stage.program(first, stage.server("second"))
    ask(program, "a", "first")

    stop(first)
    ask(program, "b", "second", within=TIMEOUT + AT_ONCE)
    ask(program, "c", "second")
    ask(program, "d", "second")

    first.start_again()
    ask(program, "e", "first")
    check_exit(program, 0)


def gives_up_on_slow_handler(stage: Stage) -> None:
    """A request that gets no response ends at its timeout, and the next one works."""
    program = stage.program(stage.server("first"))
    ask_in_vain(program, "never", "timed out")
    ask(program, "a", "first")
    check_exit(program, 0)


def gives_up_on_paused_server(stage: Stage) -> None:
    """The option --timeout ends a command before the handshake's own timeout does."""
    server = stage.server("first")
    server.process.child.send_signal(signal.SIGSTOP)

    program = stage.program(server)
    program.expect("^gave up with code 1$", within=2 + AT_ONCE)


def gives_up_without_timeout(stage: Stage) -> None:
    """A request without a timeout does not wait for ever for a server that has stopped."""
    server = stage.server("first")
    program = stage.program(server)
    ask(program, "a", "first")

    stop(server)
    ask(program, "b", "not connected", within=DEFAULT_TIMEOUT + AT_ONCE)
    ask(program, "c", "not connected")
    check_exit(program, 0)


def gives_up_on_kept_server(stage: Stage) -> None:
    """A request waits for a kept server until its timeout, and says that it was not sent."""
    server = stage.server("first")
    program = stage.program(server, keeps=True)
    ask(program, "a", "first")

    stop(server)
    ask_in_vain(program, "b", "not connected")
    check_exit(program, 0)


def waits_for_kept_server(stage: Stage) -> None:
    """A request waits for a kept server, even after another has waited in vain."""
    server = stage.server("first")
    program = stage.program(server, keeps=True)
    ask(program, "a", "first")

    stop(server)
    ask_in_vain(program, "b", "not connected")
    ask_through_restart(program, server)
    check_exit(program, 0)


def waits_for_restart(stage: Stage) -> None:
    """The first request after a loss waits for a server that is not kept."""
    server = stage.server("first")
    program = stage.program(server)
    ask(program, "a", "first")

    stop(server)
    ask_through_restart(program, server)
    check_exit(program, 0)


def fails_without_collector(stage: Stage) -> None:
    """A program whose message never left does not end as a success."""
    collector = stage.server("first")
    collector.kill()

    program = stage.program(collector)
    check_exit(program, 1, within=DEFAULT_TIMEOUT)
    program.expect("^not connected$")


def queues_for_kept_collector(stage: Stage) -> None:
    """A message for a kept peer that is away is queued at once, and delivered later."""
    collector = stage.server("first")
    program = stage.program(collector)
    ask(program, "a", "queued")
    program.expect("^a: delivered$")

    stop(collector)
    ask(program, "b", "queued")
    time.sleep(DELAY)
    collector.start_again()
    program.expect("^b: delivered$")
    check_exit(program, 0)


def closes_during(stage: Stage, work: str) -> None:
    caller = stage.server("first", "--call", work)
    program = stage.program(caller, until="^closing$")
    program.expect("^closed$", within=AT_ONCE)
    check_exit(program, 0)
    caller.process.expect("^(no )?response: ", within=AT_ONCE)


def closes_during_request(stage: Stage) -> None:
    """A request that would never end does not delay the close, and its caller is told."""
    closes_during(stage, "request")


def closes_during_stream(stage: Stage) -> None:
    """A stream that would never end does not delay the close, and its peer is told."""
    closes_during(stage, "stream")


def finishes_request(stage: Stage) -> None:
    """A close waits for a running request, and no longer."""
    caller = stage.server("first", "--call", "request")
    program = stage.program(caller, until="^closing$")
    time.sleep(DELAY)
    if program.find("^closed$"):
        raise Failure("it has closed before its response")

    program.type("done")
    caller.process.expect("^response: done$", within=AT_ONCE)
    program.expect("^closed$", within=AT_ONCE)
    check_exit(program, 0)
