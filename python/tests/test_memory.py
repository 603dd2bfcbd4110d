"""The memory of closed nodes."""

import gc
import tracemalloc
import weakref

import septa


async def test_a_closed_node_frees_its_receive_buffer_at_once() -> None:
    tracemalloc.start()
    try:
        async with septa.Node(listen=None) as node:
            running, _ = tracemalloc.get_traced_memory()
        closed, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert running - closed > 200_000, node


async def test_a_closed_node_is_collected() -> None:
    async with septa.Node() as server:
        async with septa.Node(listen=None) as node:
            await node.ping(server.addresses[0])
        reference = weakref.ref(node)
        del node
    gc.collect()
    assert reference() is None
