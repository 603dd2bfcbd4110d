"""Notices when a program leaves the simulation. Sockets, threads and processes fail the run, and files warn."""

import _thread
import os
import socket
import sys
import threading
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

from ._file_locks import unlock_on_crash
from ._hosts import Life, caller, current

# The names of Python's audit events.
SOCKETS = {"socket.__new__", "socket.bind", "socket.connect", "socket.sendto", "socket.sendmsg"}
LOOKUPS = {"socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr", "socket.getnameinfo"}
PROCESSES = {"subprocess.Popen", "os.fork", "os.forkpty", "os.system", "os.exec", "os.posix_spawn"}


def install(folder: Path, disks: Path) -> None:
    sys.addaudithook(partial(_audit, folder, disks))
    # These have no audit event, and a socket can be older than the run.
    for method in "send", "sendall", "recv", "recv_into", "recvfrom", "accept":
        setattr(socket.socket, method, _refuse_socket)
    # Nor has the call by which `multiprocessing` starts a new interpreter.
    vars(sys.modules["_posixsubprocess"])["fork_exec"] = _refuse_process

    type.__setattr__(threading.Thread, "start", _refuse_thread)
    vars(_thread)["start_new_thread"] = _refuse_thread


def _audit(folder: Path, disks: Path, event: str, arguments: tuple[Any, ...]) -> None:
    if not (life := current()):
        return
    if event in SOCKETS:
        _refuse_socket()
    elif event in LOOKUPS:
        life.refuse("asked the real DNS for a real socket", "only `septa.Node` and asyncio's own calls are simulated")
    elif event in PROCESSES:
        _refuse_process()
    elif (event == "open" and arguments[2] & (os.O_WRONLY | os.O_RDWR)) or event == "sqlite3.connect":
        _warn_of_file(life, arguments[0], folder, disks)
    elif event == "fcntl.flock" and arguments[1] != sys.modules["fcntl"].LOCK_UN:
        unlock_on_crash(life, arguments[0])


def _refuse_socket(*_: object) -> NoReturn:
    caller().refuse("used a real socket", "only `septa.Node` and asyncio's own calls are simulated")


def _refuse_thread(*_: object) -> NoReturn:
    caller().refuse("started a real thread", "use `asyncio.to_thread`")


def _refuse_process(*_: object) -> NoReturn:
    caller().refuse("started a real process", "replace it in the test")


def _warn_of_file(life: Life, file: Any, folder: Path, disks: Path) -> None:
    if isinstance(file, int) or file in (":memory:", os.devnull):
        return
    path = Path(os.fsdecode(file)).absolute()
    warn = life.machine.journal.warn
    if path.is_relative_to(disks):
        text = "`cx.disk` is a real folder, so no crash has lost or torn a write that was not synced"
        life.on_crash["disk"] = partial(warn, "disk", text)
    elif path.parent != folder and ".pyc" not in path.suffixes:
        warn(
            "file", f"'{life.machine.name}' writes the real file {path}, which all hosts and runs share; use `cx.disk`"
        )
