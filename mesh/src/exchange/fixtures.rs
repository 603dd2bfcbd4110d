//! Peers with signed records, for tests and fuzzers.
#![allow(clippy::expect_used, reason = "a fixture reports by panicking")]

use septa_core::{
    Multiaddr, SignedPeerRecord,
    crypto::RustCrypto,
    protocol::identify::{ClaimedKey, ClaimedRecord, Info, Received, RemoteInfo},
    testing::identity,
};

use super::PROTOCOL;

pub(crate) fn addr(ip: [u8; 4]) -> Multiaddr {
    Multiaddr::from_socket_addr((ip, 4001).into())
}

pub(crate) fn record(signer: u8, addrs: &[Multiaddr]) -> SignedPeerRecord {
    SignedPeerRecord::seal(&identity(signer), &RustCrypto, Default::default(), 1, addrs).expect("a short record")
}

/// The identify information of a peer that serves the exchange.
pub(crate) fn info(record: SignedPeerRecord) -> RemoteInfo {
    let info = Info { protocols: [PROTOCOL].into(), ..Info::default() };
    let mut remote = RemoteInfo::default();
    let ticket = remote.ticket();
    let peer_record = ClaimedRecord::Valid(record);
    remote.identified(ticket, &Received { info, claimed_key: ClaimedKey::Absent, peer_record, dropped: 0 });
    remote
}
