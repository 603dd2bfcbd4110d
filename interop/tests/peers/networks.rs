//! Joining the networks of stock peers: by their names, with a secp256k1 key, and with a swarm key.

use libp2p::core::{PeerRecord, SignedEnvelope};
use septa_core::{Identity, SignedPeerRecord, crypto::RustCrypto, peer_record::Format};
use tempfile::NamedTempFile;

use crate::{
    gossip::steps::{TOPIC, both_ways, connect, subscriber},
    peer::{Peer, Program},
    transport::{over, set_variable},
    wait::until_listed,
};

/// Gives the peers that start from now on a swarm key that repeats this byte, or none.
pub(crate) fn set_swarm_key(byte: Option<u8>) {
    let file = byte.map(|byte| format!("/key/swarm/psk/1.0.0/\n/base16/\n{}\n", format!("{byte:02x}").repeat(32)));
    set_variable("INTEROP_SWARM_KEY", file.as_deref());
}

async fn echo(dialer: &mut Peer, listener: &Peer) {
    dialer.ask(&format!("dial {}", listener.addr)).await;
    assert_eq!(dialer.ask(&format!("exchange {} echo 300000 1 1", listener.id())).await, "300000");
}

/// Septa dials a stock peer, and another one dials Septa. Each must report `word` of Septa's identify.
async fn both_roles(program: Program, word: &str) -> Peer {
    let (mut septa, mut listener, mut dialer) =
        tokio::join!(Peer::start(Program::Septa, 1), Peer::start(program, 2), Peer::start(program, 3));
    let identify = format!("identify {}", septa.id());

    echo(&mut septa, &listener).await;
    until_listed(&mut listener, &identify, word).await;
    echo(&mut dialer, &septa).await;
    until_listed(&mut dialer, &identify, word).await;
    listener
}

/// Starts a Septa node, and checks that no dial between the two works and that its own error has `cause`.
async fn is_kept_apart(stock: &mut Peer, seed: u8, cause: &str) {
    let mut septa = Peer::start(Program::Septa, seed).await;
    let error = septa.try_ask(&format!("dial {}", stock.addr)).await.unwrap_err();
    assert!(error.contains(cause), "{error}");
    stock.try_ask(&format!("dial {}", septa.addr)).await.unwrap_err();
}

async fn names(program: Program) {
    set_variable("INTEROP_NOISE", Some("/noise/one"));
    set_variable("INTEROP_PROTOCOL_VERSION", Some("/chain/7"));
    let mut stock = both_roles(program, "/chain/7").await;

    set_variable("INTEROP_NOISE", Some("/noise/two"));
    is_kept_apart(&mut stock, 4, "Noise under the name /noise/two").await;
}

async fn private(program: Program) {
    set_swarm_key(Some(0xa7));
    both_roles(program, "ipfs/0.1.0").await;
}

async fn other_keys(program: Program) {
    let mut public = Peer::start(program, 1).await;
    set_swarm_key(Some(0xa7));
    let mut private = Peer::start(program, 2).await;

    is_kept_apart(&mut public, 3, "swarm key").await;
    for (seed, key) in [(4, Some(0xb8)), (5, None)] {
        set_swarm_key(key);
        is_kept_apart(&mut private, seed, "swarm key").await;
    }
}

/// Gives Septa the secp256k1 key that a stock peer has saved.
async fn inherit_key(program: Program) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    set_variable("INTEROP_SAVE_KEY", file.path().to_str());
    let owner = Peer::start_with_key(program, "secp256k1").await;
    set_variable("INTEROP_SAVE_KEY", None);

    set_variable("INTEROP_IDENTITY", file.path().to_str());
    assert_eq!(Peer::start(Program::Septa, 0).await.id(), owner.id());
    file
}

async fn secp256k1(program: Program) {
    let _file = inherit_key(program).await;
    // The identify of rust-libp2p passes over records in the format of the others.
    both_roles(program, if program == Program::Rust { "ipfs/0.1.0" } else { "signed" }).await;
}

async fn secp256k1_gossip(program: Program) {
    let _file = inherit_key(Program::Rust).await;
    let (mut septa, mut stock) = tokio::join!(subscriber(Program::Septa, 1, ""), subscriber(program, 2, ""));
    connect(&mut septa, &mut stock).await;
    both_ways(&mut septa, &mut stock, TOPIC, "signed:20").await;
}

/// Names the tests that go, js and rust have in common.
macro_rules! common {
    ($program:expr) => {
        over! { Tcp:
            has_its_own_names: names($program),
            has_a_swarm_key: private($program),
            has_another_swarm_key_or_none: other_keys($program),
            takes_a_secp256k1_key: secp256k1($program),
            takes_gossip_signed_by_secp256k1: secp256k1_gossip($program),
        }
        over! { WebSocket: has_a_swarm_key_over_websocket: private($program), }
    };
}

mod go {
    use super::*;

    common!(Program::Go);
    over! { Quic: takes_a_secp256k1_key_over_quic: secp256k1(Program::Go), }

    #[tokio::test]
    async fn reads_the_same_key_from_base64_and_binary() {
        for encoded in [format!("/base64/\n{}enp=\n", "+/7a".repeat(10)), format!("/bin/\n{}", "\n z\t".repeat(8))] {
            set_variable("INTEROP_SWARM_KEY", Some(&format!("/key/swarm/psk/1.0.0/\n{encoded}")));
            let (mut septa, go) = tokio::join!(Peer::start(Program::Septa, 1), Peer::start(Program::Go, 2));
            echo(&mut septa, &go).await;
        }
    }
}

mod js {
    use super::*;

    common!(Program::Js);
}

mod rust {
    use super::*;

    common!(Program::Rust);
    over! { Quic: takes_a_secp256k1_key_over_quic: secp256k1(Program::Rust), }

    #[test]
    fn takes_a_record_signed_by_secp256k1() {
        let identity = Identity::from_secp256k1_bytes([7; 32]).unwrap();
        let ours = SignedPeerRecord::seal(&identity, &RustCrypto, Format::Common, 7, &[]).unwrap();
        let envelope = SignedEnvelope::from_protobuf_encoding(ours.envelope()).unwrap();
        let read = PeerRecord::from_signed_envelope_interop(envelope).unwrap();
        assert_eq!(read.peer_id().to_bytes(), identity.peer_id().as_bytes());
    }
}
