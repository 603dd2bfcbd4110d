"""The choice of congestion control."""

import socket
from pathlib import Path

import pytest
import septa

ALLOWED = Path("/proc/sys/net/ipv4/tcp_allowed_congestion_control")


@pytest.mark.skipif(not ALLOWED.exists(), reason="needs Linux")
async def test_the_kernel_takes_an_allowed_algorithm(caplog: pytest.LogCaptureFixture) -> None:
    async with septa.Node(congestion=allowed_name()) as node, septa.Node() as peer:
        await node.ping(peer.addresses[0])
    assert "congestion control" not in caplog.text


def allowed_name() -> str:
    return "bbr" if "bbr" in ALLOWED.read_text() else "cubic"


async def test_a_dialer_and_a_listener_each_log_a_refusal_once(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(socket, "TCP_CONGESTION", 9999, raising=False)
    async with septa.Node(congestion="bbr") as dialer, septa.Node(congestion="cubic") as listener, septa.Node() as peer:
        await dialer.ping(listener.addresses[0])
        await dialer.ping(peer.addresses[0])

    assert caplog.text.count("cannot set bbr") == 1
    assert caplog.text.count("cannot set cubic") == 1


def test_an_unknown_name_is_refused() -> None:
    with pytest.raises(ValueError, match="'bbr' or 'cubic'"):
        septa.Node(congestion="reno")
