"""Relays, hole punching and mDNS."""

import asyncio
import subprocess
import sys
import textwrap
from pathlib import Path
from typing import Any

import pytest
import septa
from nodes import PROTOCOL, echo, until
from septa import events
from test_messages import length

PROGRAM = """
async with septa.Node(relays=[relay]) as node:
    await node.connect(address)
    topic = node.subscribe("septa-chat")
    await topic.wait_for_peers(1)
    await topic.publish(b"hello")
    async for message in topic: print(message.sender, message.data)
    await node.channel("chat").send(peer, b"hi")
    answer = await node.requests("length").request(peer, b"septum")
"""
NETNS = Path(__file__).parents[2] / "interop/netns"
NEIGHBOUR = """
import asyncio, sys, septa
async def main():
    async with asyncio.timeout(30), septa.Node(listen=(sys.argv[1], 0), mdns=True) as node:
        topic = node.subscribe("news")
        await topic.wait_for_peers(1)
        await topic.publish(b"found")
        print((await topic.recv()).data.decode())
asyncio.run(main())
"""


async def test_topics_channels_and_requests_reach_a_peer_behind_a_relay() -> None:
    async with septa.Node(serve_relay=True) as relay, septa.Node(relays=relay.addresses) as far:
        topic, channel, printed = far.subscribe("septa-chat"), far.channel("chat"), []
        far.requests("length").serve(length)

        def leave(*line: object) -> None:
            printed.append(line)
            scope["topic"].close()

        (address,) = await far.relay_addresses()
        assert address == f"{relay.addresses[0]}/p2p-circuit/p2p/{far.peer_id}"
        scope: dict[str, Any] = {"relay": relay.addresses[0], "address": address, "peer": far.peer_id}
        scope |= {"septa": septa, "print": leave}
        exec(f"async def main():\n    global topic, answer{textwrap.indent(PROGRAM, '    ')}", scope)
        program = asyncio.create_task(scope["main"]())
        assert (await topic.recv()).data == b"hello"
        await topic.publish(b"welcome")
        assert (await channel.recv()).data == b"hi"
        await program
        assert (printed, scope["answer"]) == ([(far.peer_id, b"welcome")], b"6")


async def test_nodes_that_name_one_relay_call_each_other_by_id() -> None:
    async with (
        septa.Node(serve_relay=True) as relay,
        septa.Node(relays=relay.addresses, serve={PROTOCOL: echo}) as far,
        septa.Node(relays=relay.addresses) as caller,
        septa.Node(relays=relay.addresses) as opener,
    ):
        far.requests("length").serve(length)
        await far.relay_addresses()
        assert await caller.requests("length").request(far.peer_id, b"septum") == b"6"
        async with await opener.open(far.peer_id, PROTOCOL) as stream:
            await stream.write(b"by ID")
            assert await stream.read(65536) == b"by ID"


async def test_a_hole_is_punched_from_the_port_of_the_listener() -> None:
    seen: list[events.PeerEvent] = []
    async with (
        septa.Node(serve_relay=True, on_event=seen.append) as relay,
        septa.Node(relays=relay.addresses, serve={PROTOCOL: echo}) as far,
        septa.Node(listen=None, on_event=seen.append) as near,
    ):
        async with await near.open((await far.relay_addresses())[0], PROTOCOL) as stream:
            await stream.write(b"direct")
            assert await stream.read(65536) == b"direct"
        opened = [event for event in seen if isinstance(event, events.Opened) and event.peer == far.peer_id]
        assert [f"{event.address}/p2p/{far.peer_id}" for event in opened] == 2 * far.addresses
        with pytest.raises(OSError, match="in use"):
            await septa.Node(listen=far.addresses[0].partition("/p2p")[0], relays=[]).start()


@pytest.mark.parametrize("allowed", [False, True])
async def test_a_limited_circuit_carries_data_only_if_that_is_allowed(allowed: bool) -> None:
    settings: dict[str, Any] = {"listen": None, "hole_punching": False, "allow_limited_relays": allowed}
    async with (
        septa.Node(serve_relay=True) as relay,
        septa.Node(relays=relay.addresses, **settings) as far,
        septa.Node(**settings) as near,
    ):
        far.requests("length").serve(length)
        (address,) = await far.relay_addresses()
        for _ in range(2):
            if allowed:
                assert await near.requests("length").request(address, b"septum") == b"6"
            else:
                with pytest.raises(septa.DialError, match="carries no data"):
                    await near.connect(address)
        assert (far.peer_id in near.peers) == allowed


async def test_a_peer_that_was_dialed_through_a_relay_hears_of_no_failed_dial() -> None:
    seen: list[events.PeerEvent] = []
    async with (
        septa.Node(serve_relay=True) as relay,
        septa.Node(relays=relay.addresses, hole_punching=False, on_event=seen.append) as far,
        septa.Node(allow_limited_relays=True) as near,
    ):
        far.requests("length").serve(length)
        assert await near.requests("length").request((await far.relay_addresses())[0], b"septum") == b"6"
    assert not [event for event in seen if isinstance(event, events.DialFailed)]


async def test_the_graceful_shutdown_of_a_relay_reports_the_circuits_that_it_cuts() -> None:
    async with (
        septa.Node(serve_relay=True) as relay,
        septa.Node(relays=relay.addresses, hole_punching=False) as far,
        septa.Node(allow_limited_relays=True) as near,
    ):
        await near.connect((await far.relay_addresses())[0])
        with pytest.raises(septa.ShutdownError, match="cut off a circuit through this relay"):
            await relay.shutdown_gracefully(30)


async def test_a_relay_that_does_not_work_is_reported() -> None:
    seen: list[events.PeerEvent] = []
    async with septa.Node() as other, septa.Node(relays=other.addresses, on_event=seen.append) as node:
        with pytest.raises(septa.Error, match=other.peer_id):
            await node.relay_addresses()
        await until(lambda: any(isinstance(event, events.Failing) and other.peer_id in event.part for event in seen))
        with pytest.raises(septa.Error, match="none is named"):
            await other.relay_addresses()
    with pytest.raises(ValueError, match="not the address of a relay"):
        septa.Node(relays=["/ip4/192.0.2.1/tcp/1"])
    with pytest.raises(ValueError, match="cannot be dialed"):
        septa.Node(bootstrap=["/dnsaddr/example.com"])


@pytest.mark.parametrize("wildcard", ["0.0.0.0", "::"])
def test_two_machines_find_each_other_by_mdns(wildcard: str) -> None:
    if subprocess.run([NETNS, "true"], capture_output=True).returncode:
        pytest.skip("interop/netns cannot create a network")
    both = 'nsenter --net=/run/netns/left "$@" & "$@" && wait $!'
    program = sys.executable, "-X", "dev", "-c", NEIGHBOUR, wildcard
    done = subprocess.run([NETNS, "sh", "-c", both, "sh", *program], capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout.count("found")) == (0, 2), done.stderr
