"""The node without I/O."""

from concurrent.futures import ThreadPoolExecutor

import pytest
import septa
from nodes import output_of
from septa import events

FORK = """
import os, septa
host = septa.Host()
if os.fork() == 0:
    try:
        host.poll()
    except RuntimeError as error:
        print("fork" in str(error), septa.Host().poll(), flush=True)
    os._exit(0)
os.wait()
print(host.poll())
"""


def dialing(host: septa.Host) -> int:
    assert not host.connect(f"/ip4/192.0.2.1/tcp/1/p2p/{septa.Host().peer_id}")
    (request,) = iter(host.poll, None)
    assert isinstance(request, events.Connect)
    assert (request.ip, request.port) == ("192.0.2.1", 1)
    return request.socket


def test_time_comes_from_the_clock() -> None:
    now = 100.0
    host = septa.Host(clock=lambda: now, dial_timeout_ms=5000)
    dialing(host)
    assert host.timeout() == 5
    now += 5
    assert {type(event) for event in iter(host.poll, None)} == {events.Close, events.DialFailed}


def test_the_rest_of_a_write_comes_again() -> None:
    host = septa.Host()
    host.connected(socket := dialing(host))
    send = host.poll()
    assert isinstance(send, events.Send)
    host.sent(socket, send.data[3:])
    assert host.poll() is None
    host.writable(socket)
    assert host.poll() == events.Send(socket, send.data[3:])


def test_unknown_handles_are_refused() -> None:
    host = septa.Host()
    for call in host.read, host.finish, host.close, host.connected, host.sent, host.failed:
        with pytest.raises(ValueError, match=r"stream|socket"):
            call(7)


def test_another_thread_can_take_over() -> None:
    with ThreadPoolExecutor() as pool:
        assert pool.submit(dialing, septa.Host()).result()


def test_a_forked_child_can_only_use_a_new_host() -> None:
    assert output_of("-c", FORK) == "True None\nNone\n"
