//! One server of the cluster.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use openraft::{Config, ReadPolicy, SnapshotPolicy, async_runtime::WatchReceiver};
use septa::{Disk, Identity, Multiaddr, Node};

use crate::{
    Mistake, Raft,
    log::Log,
    network::Network,
    protocol::{self, MAX_WRITE_LEN, Request, Response},
    store::Store,
};

/// Returns the identity of the server in `folder`, and creates it if necessary.
pub fn identity(folder: &Path) -> septa::Result<Identity> {
    Ok(septa::load_or_create_identity(folder.join("key"))?)
}

/// Runs the server whose data is in `folder`. `servers` has the addresses of the whole cluster, including its own.
pub async fn serve(folder: &Path, servers: &[Multiaddr], mistake: Option<Mistake>) -> septa::Result<()> {
    let node = septa::start_node(Node::builder(identity(folder)?)).await?;
    let network = Network::new(&node)?;
    let requests = protocol::requests(&node)?;

    let id = node.peer_id();
    let own = servers.iter().find(|address| address.peer_id() == Some(id));
    let own = own.ok_or_else(|| format!("no address ends in this server's ID, {id}"))?;
    node.bind(own).await?;
    let mut members = BTreeSet::from([id]);
    for address in servers.iter().filter(|address| *address != own) {
        members.insert(node.keep(address)?);
    }

    let log = Log::open(Disk::new(node.runtime().clone()), folder, mistake).await?;
    let store = Store::new(mistake);
    let raft = Raft::new(id, Arc::new(config()), network.clone(), log, store.clone()).await?;
    if !raft.is_initialized().await? {
        raft.initialize(members.clone()).await?;
    }

    let handler = Handler { raft: raft.clone(), store, mistake };
    requests.serve(move |_client, request| handler.clone().handle(request));
    tokio::select! {
        result = network.serve(&raft, &members) => result,
        result = print_roles(&raft) => result,
    }
}

/// The times are in milliseconds, and suit round trips of up to half a second.
fn config() -> Config {
    Config {
        heartbeat_interval: 1000,
        election_timeout_min: 2000,
        election_timeout_max: 4000,
        max_payload_entries: 32,
        snapshot_policy: SnapshotPolicy::Never,
        ..Config::default()
    }
}

/// Prints each change of this server's role, until Raft stops with an error.
async fn print_roles(raft: &Raft) -> septa::Result<()> {
    let mut metrics = raft.metrics();
    let mut role = None;
    loop {
        let current = metrics.borrow_watched().clone();
        current.running_state?;
        if role != Some(current.state) {
            role = Some(current.state);
            println!("{:?} in term {}", current.state, current.current_term);
        }
        metrics.changed().await?;
    }
}

#[derive(Clone)]
struct Handler {
    raft: Raft,
    store: Store,
    mistake: Option<Mistake>,
}

impl Handler {
    async fn handle(self, request: Request) -> Response {
        match request {
            Request::Get { key } => {
                if !self.can_read().await {
                    return Response::Unavailable;
                }
                Response::Value(self.store.get(&key))
            }
            Request::Write(write) if write.size() > MAX_WRITE_LEN => Response::TooLong,
            Request::Write(write) => match self.raft.client_write(write).await {
                Ok(applied) => Response::Written(applied.data),
                Err(_) => Response::Unavailable,
            },
        }
    }

    /// Returns true once the store has every write that was acknowledged before this call.
    async fn can_read(&self) -> bool {
        if self.mistake == Some(Mistake::LocalReads) {
            return self.raft.is_leader();
        }
        self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await.is_ok()
    }
}
