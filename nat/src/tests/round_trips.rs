//! Every message survives its encoding.

use core::net::SocketAddr;

use proptest::{collection::vec, option, prelude::*, test_runner::RngSeed};
use septa_core::{node::CircuitLimit, testing::swarm::peer_id};

use super::{multi, secs};
use crate::{
    autonat::wire::{Message as AutoNat, decode_dial_back, encode_dial_back},
    dcutr::wire::Message as Dcutr,
    relay::wire::{Answer, Hop, Peer, Reservation, Status, Stop},
};

fn socket_addr() -> impl Strategy<Value = SocketAddr> {
    prop_oneof![any::<([u8; 4], u16)>().prop_map(SocketAddr::from), any::<([u8; 16], u16)>().prop_map(SocketAddr::from)]
}

fn peer() -> impl Strategy<Value = Peer> {
    (0..1000_usize, vec(socket_addr().prop_map(multi), 0..=16)).prop_map(|(id, addrs)| Peer { id: peer_id(id), addrs })
}

fn limit() -> impl Strategy<Value = Option<CircuitLimit>> {
    (option::of(1..=u32::MAX), option::of(1..=u64::MAX)).prop_map(|(seconds, bytes)| {
        let limit = CircuitLimit { duration: seconds.map(|seconds| secs(seconds.into())), bytes };
        Some(limit).filter(|limit| *limit != CircuitLimit::default())
    })
}

fn answer() -> impl Strategy<Value = Answer> {
    let reservation = (any::<u64>(), peer()).prop_map(|(expire, peer)| Reservation { expire, addrs: peer.addrs });
    (any::<u64>(), option::of(peer()), option::of(reservation), limit())
        .prop_map(|(status, peer, reservation, limit)| Answer { status: Status(status), peer, reservation, limit })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn hop_messages_survive(peer in peer(), answer in answer()) {
        for message in [Hop::Connect(peer.id), Hop::Status(answer)] {
            prop_assert_eq!(Hop::decode(&message.encode()), Ok(message));
        }
    }

    #[test]
    fn stop_messages_survive(peer in peer(), limit in limit(), status: u64) {
        for message in [Stop::Connect(peer, limit), Stop::Status(Status(status))] {
            prop_assert_eq!(Stop::decode(&message.encode()), Ok(message));
        }
    }

    #[test]
    fn dcutr_messages_survive(addrs in vec(socket_addr(), 0..=32)) {
        let message = Dcutr::Connect(addrs);
        prop_assert_eq!(Dcutr::decode(&message.encode()), Ok(message));
    }

    #[test]
    fn autonat_messages_survive(
        addrs in vec(option::of(socket_addr()), 0..=50),
        numbers: [u64; 3],
        len in 0..8000_usize,
    ) {
        let [nonce, index, number] = numbers;
        let messages = [
            AutoNat::Request { addrs, nonce },
            AutoNat::Response { status: nonce, index, dial_status: number },
            AutoNat::DataRequest { index, bytes: number },
            AutoNat::Data(len),
        ];
        for message in messages {
            prop_assert_eq!(AutoNat::decode(&message.encode()), Ok(message));
        }
        prop_assert_eq!(decode_dial_back(&encode_dial_back(nonce)), Ok(nonce));
    }
}
