//! libp2p-kad, with identify to learn the addresses of peers that dial.

use std::{collections::HashMap, time::Duration};

use futures::StreamExt as _;
use libp2p::{
    PeerId, StreamProtocol, Swarm, SwarmBuilder, identify,
    kad::{self, GetClosestPeersError, GetClosestPeersOk, GetProvidersOk, QueryId, QueryResult, store::MemoryStore},
    noise,
    swarm::{NetworkBehaviour, SwarmEvent},
    tcp, yamux,
};
use septa_driver::dht::Key;
use septa_race_scenarios::Failure;
use tokio::sync::{mpsc, oneshot};

use super::node::{LOOPBACK, Node, PROTOCOL, id_of};

type Kad = kad::Behaviour<MemoryStore>;
type Query = Box<dyn FnOnce(&mut Kad) -> Option<QueryId> + Send>;

/// A caller that waits for `enough` results, or for the end of its query.
struct Reply {
    sender: oneshot::Sender<Vec<String>>,
    enough: usize,
    results: Vec<String>,
}

#[derive(NetworkBehaviour)]
struct Behaviour {
    kad: Kad,
    identify: identify::Behaviour,
}

/// The handle of a swarm that runs in a task.
pub(super) struct RustLibp2p(mpsc::Sender<(Query, Reply)>);

/// A `tuned` node asks ten peers at once, like Septa, and gives each a second. The defaults are three and ten seconds.
pub(super) async fn start(tuned: bool) -> Result<(RustLibp2p, String), Failure> {
    let (parallelism, timeout) = if tuned { (10.try_into()?, 1) } else { (kad::ALPHA_VALUE, 10) };
    let timeout = Duration::from_secs(timeout);
    let mut config = kad::Config::new(StreamProtocol::new(PROTOCOL));
    config.set_parallelism(parallelism).set_substreams_timeout(timeout);
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default().nodelay(true), noise::Config::new, yamux::Config::default)?
        .with_behaviour(|key| Behaviour {
            kad: Kad::with_config(key.public().into(), MemoryStore::new(key.public().into()), config),
            identify: identify::Behaviour::new(identify::Config::new("/race/1".into(), key.public())),
        })?
        // Septa keeps its connections too. By default these would close after 10 s, and lookups would have to dial.
        .with_swarm_config(|swarm| swarm.with_idle_connection_timeout(Duration::from_secs(600)))
        .with_connection_timeout(timeout)
        .build();
    swarm.listen_on(LOOPBACK.parse()?)?;
    let SwarmEvent::NewListenAddr { address, .. } = swarm.select_next_some().await else {
        return Err("cannot listen".into());
    };
    let text = format!("{address}/p2p/{}", swarm.local_peer_id());
    // This also makes it a server.
    swarm.add_external_address(address);
    let (queries, inbox) = mpsc::channel(1);
    tokio::spawn(drive(swarm, inbox));
    Ok((RustLibp2p(queries), text))
}

async fn drive(mut swarm: Swarm<Behaviour>, mut inbox: mpsc::Receiver<(Query, Reply)>) {
    let mut replies = HashMap::new();
    loop {
        tokio::select! {
            Some((query, reply)) = inbox.recv() => {
                replies.extend(query(&mut swarm.behaviour_mut().kad).map(|id| (id, reply)));
            }
            event = swarm.select_next_some() => if let SwarmEvent::Behaviour(event) = event {
                handle(&mut swarm.behaviour_mut().kad, &mut replies, event);
            },
        }
    }
}

fn handle(kad: &mut Kad, replies: &mut HashMap<QueryId, Reply>, event: BehaviourEvent) {
    match event {
        BehaviourEvent::Identify(identify::Event::Received { peer_id, info, .. }) => {
            for address in info.listen_addrs {
                kad.add_address(&peer_id, address);
            }
        }
        BehaviourEvent::Kad(kad::Event::OutboundQueryProgressed { id, result, step, .. }) => {
            let results = match result {
                QueryResult::GetClosestPeers(
                    Ok(GetClosestPeersOk { peers, .. }) | Err(GetClosestPeersError::Timeout { peers, .. }),
                ) => peers.iter().map(|peer| peer.peer_id.to_string()).collect(),
                QueryResult::GetProviders(Ok(GetProvidersOk::FoundProviders { providers, .. })) => {
                    providers.iter().map(PeerId::to_string).collect()
                }
                QueryResult::GetRecord(Ok(kad::GetRecordOk::FoundRecord(copy))) => {
                    vec![String::from_utf8_lossy(&copy.record.value).into_owned()]
                }
                _ => Vec::new(),
            };
            let Some(reply) = replies.get_mut(&id) else { return };
            reply.results.extend(results);
            if (step.last || reply.results.len() >= reply.enough)
                && let Some(reply) = replies.remove(&id)
            {
                drop(reply.sender.send(reply.results));
                if let Some(mut query) = kad.query_mut(&id) {
                    query.finish();
                }
            }
        }
        _ => {}
    }
}

impl RustLibp2p {
    async fn run(
        &self,
        enough: usize,
        query: impl FnOnce(&mut Kad) -> Option<QueryId> + Send + 'static,
    ) -> Result<Vec<String>, Failure> {
        let (sender, answer) = oneshot::channel();
        let reply = Reply { sender, enough, results: Vec::new() };
        self.0.send((Box::new(query), reply)).await.map_err(|_| "the swarm has stopped")?;
        Ok(answer.await.map_err(|_| "the query was refused")?)
    }
}

impl Node for RustLibp2p {
    async fn join(&self, address: &str) -> Result<(), Failure> {
        let (peer, address) = (id_of(address).parse()?, address.parse()?);
        let bootstrap = move |kad: &mut Kad| {
            kad.add_address(&peer, address);
            kad.bootstrap().ok()
        };
        self.run(1, bootstrap).await.map(drop)
    }

    async fn provide(&self, key: Key) -> Result<(), Failure> {
        self.run(1, move |kad| kad.start_providing(key.as_bytes().to_vec().into()).ok()).await.map(drop)
    }

    async fn put(&self, key: Key, value: &str) -> Result<(), Failure> {
        let record = kad::Record::new(key.as_bytes().to_vec(), value.into());
        // With a lower quorum, the query would end before all 20 servers have their copies.
        self.run(1, move |kad| kad.put_record(record, kad::Quorum::All).ok()).await.map(drop)
    }

    async fn get(&self, key: Key, quorum: Option<usize>) -> Result<Vec<String>, Failure> {
        let get = move |kad: &mut Kad| Some(kad.get_record(key.as_bytes().to_vec().into()));
        let mut copies = self.run(quorum.unwrap_or(usize::MAX), get).await?;
        if copies.len() < quorum.unwrap_or(1) {
            return Ok(Vec::new());
        }
        copies.dedup();
        Ok(copies)
    }

    async fn closest(&self, key: Key) -> Result<Vec<String>, Failure> {
        self.run(1, move |kad| Some(kad.get_closest_peers(key.as_bytes().to_vec()))).await
    }

    async fn holders(&self, key: Key) -> Result<Vec<String>, Failure> {
        self.run(1, move |kad| Some(kad.get_providers(key.as_bytes().to_vec().into()))).await
    }
}
