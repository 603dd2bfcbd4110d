//! A standard rust-libp2p node for `tests/peers`, controlled line by line.

use libp2p::{StreamProtocol, identity::Keypair, multiaddr::Protocol};
use septa_interop::{
    Event, RustPeer, RustPeerConfig, SINK, TlsConfig, WAIT,
    commands::{Failure, Node, listen_addr, obey, unknown},
    dht, gossip, nat, rsa_key,
};

struct Peer(RustPeer);

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [key_type, seed, port, rest @ ..] = &arguments[..] else {
        return Err(
            "usage: rust-peer KEY-TYPE SEED PORT [gossip OPTION... | dht MODE | nat OPTION... | tls [renew]]".into()
        );
    };
    let keypair = match key_type.as_str() {
        "ed25519" => Keypair::ed25519_from_bytes([seed.parse()?; 32])?,
        "ecdsa" => Keypair::generate_ecdsa(),
        "secp256k1" => Keypair::generate_secp256k1(),
        "rsa" => Keypair::rsa_from_pkcs8(&mut rsa_key())?,
        _ => return Err(format!("{key_type} is no type of key").into()),
    };
    if let Some(file) = std::env::var_os("INTEROP_SAVE_KEY") {
        std::fs::write(file, keypair.to_protobuf_encoding()?)?;
    }
    let addr = listen_addr("127.0.0.1", port).parse()?;
    let tls = match rest {
        [layer, options @ ..] if layer == "gossip" => return gossip::rust::run(keypair, addr, options).await,
        [layer, mode] if layer == "dht" => return dht::rust::run(keypair, addr, mode == "server").await,
        [layer, options @ ..] if layer == "nat" => {
            return nat::rust::run(keypair, port, nat::Options::new(options)).await;
        }
        [layer, options @ ..] if layer == "tls" => {
            Some(TlsConfig { bytes_per_key: options.iter().any(|option| option == "renew").then_some(64 << 10) })
        }
        _ => None,
    };
    // The node pings by itself, every 15 s by default.
    let ping_interval = Some(std::time::Duration::from_secs(1));
    let peer = RustPeer::spawn(RustPeerConfig { keypair: Some(keypair), ping_interval, tls, ..Default::default() });
    let addr = peer.listen_on(addr).await?;
    let addr = addr.with(Protocol::P2p(peer.peer_id()));
    obey(&Peer(peer), addr).await
}

impl Node for Peer {
    type Stream = libp2p::Stream;

    async fn dial(&self, addr: &str) -> Result<(), Failure> {
        let mut addr: libp2p::Multiaddr = addr.parse()?;
        let Some(Protocol::P2p(peer)) = addr.pop() else { return Err(format!("{addr} names no peer").into()) };
        self.0.dial(addr, Some(peer)).await?;
        Ok(())
    }

    async fn open(&self, peer: &str, protocol: StreamProtocol) -> Result<libp2p::Stream, Failure> {
        Ok(self.0.open_stream(peer.parse()?, protocol).await?)
    }

    async fn execute(&self, words: &[&str]) -> Result<String, Failure> {
        match words {
            ["ping", peer] => self.ping(peer).await.map(|()| String::new()),
            ["identify", peer] => self.identify(peer).await,
            ["muxer", peer] => self.muxer(peer).await,
            ["disconnect", peer] => Ok(self.0.disconnect(peer.parse()?).await.map(|()| String::new())?),
            ["end", peer] => self.end(peer),
            ["sunk"] => self.sunk().await,
            _ => Err(unknown(words)),
        }
    }
}

impl Peer {
    async fn ping(&self, peer: &str) -> Result<(), Failure> {
        let wanted = peer.parse()?;
        let answered = |event: &Event| matches!(event, Event::PingSuccess { peer, .. } if *peer == wanted);
        let so_far = self.0.events().iter().filter(|event| answered(event)).count();
        self.0.wait_for_nth(WAIT, so_far, |event| answered(event).then_some(())).await?;
        Ok(())
    }

    async fn identify(&self, peer: &str) -> Result<String, Failure> {
        let wanted = peer.parse()?;
        let identified = self.0.wait_for(WAIT, |event| match event {
            Event::IdentifyReceived { peer, info } if *peer == wanted => Some(info.clone()),
            _ => None,
        });
        let info = identified.await?;
        Ok(format!("{} {:?} {}", info.agent_version, info.protocols, info.protocol_version))
    }

    async fn muxer(&self, peer: &str) -> Result<String, Failure> {
        let wanted = peer.parse()?;
        let started = self.0.wait_for(WAIT, |event| match event {
            Event::TlsStarted { peer, with_multistream } if *peer == wanted => Some(*with_multistream),
            _ => None,
        });
        Ok(if started.await? { "multistream-select" } else { "early" }.to_owned())
    }

    async fn sunk(&self) -> Result<String, Failure> {
        let served = self.0.wait_for(WAIT, |event| match event {
            Event::StreamServed { protocol, bytes, error, .. } if *protocol == SINK => {
                Some(error.clone().unwrap_or_else(|| bytes.to_string()))
            }
            _ => None,
        });
        Ok(served.await?)
    }

    fn end(&self, peer: &str) -> Result<String, Failure> {
        let wanted = peer.parse()?;
        let cause = self.0.events().into_iter().find_map(|event| match event {
            Event::ConnectionClosed { peer, cause } if peer == wanted => Some(cause),
            _ => None,
        });
        Ok(match cause {
            None => String::new(),
            // rust-libp2p reports every close by the peer as an error. This is the text for a GoAway.
            Some(Some(cause)) if !cause.ends_with("connection is closed") => cause,
            Some(_) => "graceful".to_owned(),
        })
    }
}
