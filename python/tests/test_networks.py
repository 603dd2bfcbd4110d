"""Swarm keys, names and secp256k1 keys."""

import pytest
import septa

SWARM_KEY = b"/key/swarm/psk/1.0.0/\n/base16/\n" + b"a7" * 32 + b"\n"
SECP256K1_KEY = b"\x08\x02\x12\x20" + b"\x07" * 32


async def test_only_a_node_with_the_same_key_and_name_connects() -> None:
    async with septa.Node(
        key=SECP256K1_KEY, swarm_key=SWARM_KEY, noise_protocol="/noise/test", protocol_version="test/1"
    ) as listener:
        address = listener.addresses[0]
        assert "/p2p/16Uiu2" in address

        async with septa.Node(swarm_key=SWARM_KEY, noise_protocol="/noise/test") as member:
            assert (await member.identify(address)).protocol_version == "test/1"

        for swarm_key, cause in (None, "swarm key"), (SWARM_KEY, "Noise under the same name"):
            async with septa.Node(swarm_key=swarm_key) as stranger:
                with pytest.raises(septa.Error, match=cause):
                    await stranger.ping(address)
