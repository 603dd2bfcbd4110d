"""Listen addresses, between the forms of libp2p and of sockets."""

from itertools import pairwise
from typing import cast

from ._native import parse_listen

MAX_PORT = 65535
# The end of an address, with a place for its port.
TCP, QUIC = "tcp/{}", "udp/{}/quic-v1"


def socket_of(address: str | tuple[str, int]) -> tuple[str, int, str]:
    """Return the host, the port and the transport of a listen address."""
    match address:
        case (str(host), int(port)) if 0 <= port <= MAX_PORT:
            return host, port, TCP
        case str():
            return parse_listen(address)
    raise ValueError(f'cannot listen on {address!r}; write ("0.0.0.0", 4001) or "/ip4/0.0.0.0/tcp/4001"')


def multiaddr(ip: str, port: int, transport: str) -> str:
    """Return a socket's address as libp2p writes it."""
    return f"/{'ip6' if ':' in ip else 'ip4'}/{ip.partition('%')[0]}/{transport.format(port)}"


def dialable(ip: str, port: int, transport: str) -> str:
    """Return an address that reaches a listener. Nothing can dial a wildcard, so loopback stands for it."""
    return multiaddr({"0.0.0.0": "127.0.0.1", "::": "::1"}.get(ip, ip), port, transport)


def _refuse_host_and_port(addresses: list[str]) -> None:
    """Refuse a host that is followed by its port. By itself, the port would be open on every interface."""
    for host, port in pairwise(addresses):
        has_port = host.isdigit() or "/" in host or host.count(":") == 1 or "]:" in host
        if port.strip().isdigit() and not has_port:
            raise ValueError(f"cannot listen on {addresses!r}; write the port as a number, as in {(host, int(port))!r}")


def split_listen(
    listen: str | tuple[str, int] | list[str] | None,
) -> tuple[list[tuple[tuple[str, int], list[str]]], list[tuple[str, int]]]:
    """Return the hosts and ports of TCP with the transports that share each, and those of QUIC."""
    tcp: list[tuple[tuple[str, int], list[str]]] = []
    quic = []
    # JSON has no tuples, so a host and a port can come as a list.
    is_several = isinstance(listen, list) and all(isinstance(address, str) for address in listen)
    if is_several:
        _refuse_host_and_port(cast("list[str]", listen))
    for address in cast("list[str]", listen if is_several else [] if listen is None else [listen]):
        host, port, transport = socket_of(address)
        socket = host, port
        if transport == QUIC:
            quic.append(socket)
        elif shared := [served for other, served in tcp if other == socket and transport not in served]:
            shared[0].append(transport)
        else:
            tcp.append((socket, [transport]))
    return tcp, quic
