//! A rust-libp2p node with Kademlia.

#![allow(unreachable_code, reason = "in what `NetworkBehaviour` derives")]

use futures::StreamExt as _;
use libp2p::{
    Multiaddr, PeerId, StreamProtocol, Swarm, SwarmBuilder, identify,
    identity::Keypair,
    kad::{
        self, GetProvidersOk, GetRecordOk, Mode, QueryId, QueryResult, Quorum, Record, RecordKey, store::MemoryStore,
    },
    noise, ping,
    swarm::{NetworkBehaviour, SwarmEvent},
    tcp, yamux,
};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, BufReader, stdin};

use crate::commands::{Failure, report};

const PROTOCOL: StreamProtocol = StreamProtocol::new("/septa-interop/kad/1.0.0");

#[derive(NetworkBehaviour)]
struct Behaviour {
    kad: kad::Behaviour<MemoryStore>,
    identify: identify::Behaviour,
    /// js-libp2p pings a peer before it adds it to its table.
    ping: ping::Behaviour,
}

struct Peer(Swarm<Behaviour>);

/// Listens on `addr` and executes commands until standard input ends.
///
/// # Errors
/// The node cannot start, or standard input cannot be read.
pub async fn run(keypair: Keypair, addr: Multiaddr, is_server: bool) -> Result<(), Failure> {
    let id = keypair.public().to_peer_id();
    let mut kad = kad::Behaviour::with_config(id, MemoryStore::new(id), kad::Config::new(PROTOCOL));
    kad.set_mode(Some(if is_server { Mode::Server } else { Mode::Client }));
    let identify = identify::Behaviour::new(identify::Config::new("/septa-interop/1.0.0".into(), keypair.public()));
    let mut swarm = SwarmBuilder::with_existing_identity(keypair)
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)?
        .with_quic()
        .with_other_transport(crate::websocket::transport)?
        .with_behaviour(|_| Behaviour { kad, identify, ping: ping::Behaviour::default() })?
        .build();
    swarm.listen_on(addr)?;
    let (mut peer, mut lines) = (Peer(swarm), BufReader::new(stdin()).lines());
    loop {
        tokio::select! {
            _ = peer.step() => {}
            line = lines.next_line() => match line? {
                Some(line) => report(peer.command(&line).await),
                None => return Ok(()),
            },
        }
    }
}

impl Peer {
    /// Handles one event, and returns it if it is Kademlia's. The library leaves all addresses to the application.
    async fn step(&mut self) -> Option<kad::Event> {
        match self.0.select_next_some().await {
            SwarmEvent::NewListenAddr { address, .. } => {
                println!("ready {address}/p2p/{}", self.0.local_peer_id());
                self.0.add_external_address(address);
            }
            SwarmEvent::Behaviour(BehaviourEvent::Identify(identify::Event::Received { peer_id, info, .. }))
                if info.protocols.contains(&PROTOCOL) =>
            {
                for addr in info.listen_addrs {
                    self.0.behaviour_mut().kad.add_address(&peer_id, addr);
                }
            }
            SwarmEvent::Behaviour(BehaviourEvent::Kad(event)) => return Some(event),
            _ => {}
        }
        None
    }

    async fn command(&mut self, line: &str) -> Result<String, Failure> {
        let kad = &mut self.0.behaviour_mut().kad;
        let key = |name: &str| RecordKey::from([&[0x12, 0x20], &Sha256::digest(name)[..]].concat());
        let query = match line.split_once(' ') {
            Some(("dial", addr)) => return Ok(self.0.dial(addr.parse::<Multiaddr>()?).map(|()| String::new())?),
            Some(("knows", peer)) => {
                let peer: PeerId = peer.parse()?;
                let bucket = kad.kbucket(peer).ok_or("that is this node")?;
                return Ok(bucket.iter().any(|entry| *entry.node.key.preimage() == peer).to_string());
            }
            Some(("find", peer)) => kad.get_closest_peers(peer.parse::<PeerId>()?),
            Some(("provide", name)) => kad.start_providing(key(name))?,
            Some(("holders", name)) => kad.get_providers(key(name)),
            Some(("put-value", rest)) => {
                let (key, value) = rest.split_once(' ').ok_or("no value")?;
                kad.put_record(Record::new(RecordKey::new(&key), value.into()), Quorum::One)?
            }
            Some(("get-value", key)) => kad.get_record(RecordKey::new(&key)),
            _ => return Err(format!("unknown command: {line}").into()),
        };
        self.finish(query).await
    }

    async fn finish(&mut self, query: QueryId) -> Result<String, Failure> {
        let mut found = Vec::new();
        loop {
            let Some(kad::Event::OutboundQueryProgressed { id, result, step, .. }) = self.step().await else {
                continue;
            };
            match result {
                _ if id != query => continue,
                QueryResult::GetClosestPeers(closest) => {
                    let closest = closest?;
                    let wanted = closest.peers.iter().filter(|peer| peer.peer_id.to_bytes() == closest.key);
                    found.extend(wanted.flat_map(|peer| &peer.addrs).map(Multiaddr::to_string));
                }
                QueryResult::GetProviders(holders) => {
                    if let GetProvidersOk::FoundProviders { providers, .. } = holders? {
                        found.extend(providers.iter().map(PeerId::to_string));
                    }
                }
                QueryResult::PutRecord(outcome) => drop(outcome?),
                QueryResult::GetRecord(outcome) => {
                    if let GetRecordOk::FoundRecord(copy) = outcome? {
                        return Ok(String::from_utf8(copy.record.value)?);
                    }
                }
                QueryResult::StartProviding(outcome) => drop(outcome?),
                _ => {}
            }
            if step.last {
                return Ok(found.join(" "));
            }
        }
    }
}
