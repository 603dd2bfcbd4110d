"""Listen addresses, between the forms of libp2p and of sockets."""

import re

MAX_PORT = 65535


def parse_listen(address: str | tuple[str, int]) -> tuple[str, int]:
    """Return host and port of "/ip4/0.0.0.0/tcp/4001", "0.0.0.0:4001", "[::]:4001" or ("0.0.0.0", 4001)."""
    match address:
        case (str(host), int(port)) if 0 <= port <= MAX_PORT:
            return host, port
        case str():
            for form in r"/ip[46]/([^/]+)/tcp/(\d+)/?", r"\[(.+)\]:(\d+)", r"([^/:]*):(\d+)":
                if found := re.fullmatch(form, address.strip()):
                    return parse_listen((found[1], int(found[2])))
    raise ValueError(f'cannot listen on {address!r}; write ("0.0.0.0", 4001) or "/ip4/0.0.0.0/tcp/4001"')


def multiaddr(ip: str, port: int) -> str:
    """Return a socket's address as libp2p writes it."""
    return f"/{'ip6' if ':' in ip else 'ip4'}/{ip.partition('%')[0]}/tcp/{port}"


def dialable(ip: str, port: int) -> str:
    """Return an address that reaches a listener. Nothing can dial a wildcard, so loopback stands for it."""
    return multiaddr({"0.0.0.0": "127.0.0.1", "::": "::1"}.get(ip, ip), port)
