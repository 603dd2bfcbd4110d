"""Listen addresses, between the forms of libp2p and of sockets."""

import re
from typing import cast

MAX_PORT = 65535
# The end of an address, with a place for its port.
TCP, WEBSOCKET, QUIC = "tcp/{}", "tcp/{}/ws", "udp/{}/quic-v1"


def parse_quic(address: str | tuple[str, int]) -> tuple[str, int] | None:
    """Return host and port of "/ip4/0.0.0.0/udp/4001/quic-v1", or None for any other form."""
    found = re.fullmatch(r"/ip[46]/([^/]+)/udp/(\d+)/quic-v1/?", address.strip()) if isinstance(address, str) else None
    return parse_listen((found[1], int(found[2]))) if found else None


def parse_websocket(address: str | tuple[str, int]) -> tuple[str, int] | None:
    """Return host and port of "/ip4/0.0.0.0/tcp/4001/ws" or "ws://0.0.0.0:4001", or None for any other form."""
    found = re.fullmatch(r"(?:(/.+\d)/ws|ws://([^/]+))/?", address.strip()) if isinstance(address, str) else None
    return parse_listen(found[1] or found[2]) if found else None


def parse_listen(address: str | tuple[str, int]) -> tuple[str, int]:
    """Return host and port of "/ip4/0.0.0.0/tcp/4001", "0.0.0.0:4001", "[::]:4001" or ("0.0.0.0", 4001)."""
    match address:
        case (str(host), int(port)) if 0 <= port <= MAX_PORT:
            return host, port
        case str():
            for form in r"/ip[46]/([^/]+)/tcp/(\d+)/?", r"\[(.+)\]:(\d+)", r"([^/:]*):(\d+)":
                if found := re.fullmatch(form, address.strip()):
                    return parse_listen((found[1], int(found[2])))
    forms = '("0.0.0.0", 4001) or "/ip4/0.0.0.0/tcp/4001", also with "/ws", or for QUIC "/ip4/0.0.0.0/udp/4001/quic-v1"'
    raise ValueError(f"cannot listen on {address!r}; write {forms}")


def multiaddr(ip: str, port: int, transport: str) -> str:
    """Return a socket's address as libp2p writes it."""
    return f"/{'ip6' if ':' in ip else 'ip4'}/{ip.partition('%')[0]}/{transport.format(port)}"


def dialable(ip: str, port: int, transport: str) -> str:
    """Return an address that reaches a listener. Nothing can dial a wildcard, so loopback stands for it."""
    return multiaddr({"0.0.0.0": "127.0.0.1", "::": "::1"}.get(ip, ip), port, transport)


def split_listen(
    listen: str | tuple[str, int] | list[str] | None,
) -> tuple[list[tuple[tuple[str, int], list[str]]], list[tuple[str, int]]]:
    """Return the hosts and ports of TCP with the transports that share each, and those of QUIC."""
    tcp: list[tuple[tuple[str, int], list[str]]] = []
    quic = []
    # JSON has no tuples, so a host and a port can come as a list.
    is_several = isinstance(listen, list) and all(isinstance(address, str) for address in listen)
    for address in cast("list[str]", listen if is_several else [] if listen is None else [listen]):
        if found := parse_quic(address):
            quic.append(found)
            continue
        found = parse_websocket(address)
        socket, transport = (found, WEBSOCKET) if found else (parse_listen(address), TCP)
        if shared := [served for other, served in tcp if other == socket and transport not in served]:
            shared[0].append(transport)
        else:
            tcp.append((socket, [transport]))
    return tcp, quic
