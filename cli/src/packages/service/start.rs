//! Starts and stops the service.

use std::{
    net::{Ipv4Addr, Ipv6Addr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use septa_core::{
    Multiaddr, SwarmKey,
    group::{Group, Key},
    multiaddr::Transport,
};
use septa_driver::{
    Node,
    content::{Content, ContentBuilder, ContentError, ContentId},
    dht::Mode,
    mesh::{Mesh, exchange},
};
use tokio::{
    sync::{Notify, Semaphore, watch},
    time::Instant,
};

use super::{Book, MAX_SUBSCRIPTIONS, Service, book_failure, content_failure};
use crate::{
    args::address::{Binding, any_tcp_port},
    context::{Context, QUICK_FALLBACK, shut_down},
    failure::Failure,
    identity_file, log,
    own_sockets::{first_port, listen_again, listen_preferably},
    packages::{Home, state::State},
    port_map,
    settings::dht::DhtSettings,
};

/// The name of every closed group. It keeps a proof for packages from being one for a cluster with the same key.
const GROUP: &str = "septa-packages";
/// Content is only found through neighbours, so a small team should soon be fully connected.
const EXCHANGE: exchange::Config =
    exchange::Config { wanted_peers: 16, interval: Duration::from_secs(3), protocol: None };

/// The settings of a node with a home folder.
#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) home: Home,
    /// Takes the place of the identity in the home folder.
    pub(crate) identity: Option<PathBuf>,
    pub(crate) key: Option<Key>,
    /// Another valid key, which is not remembered.
    pub(crate) second_key: Option<Key>,
    pub(crate) swarm_key: Option<SwarmKey>,
    pub(crate) listen: Vec<Binding>,
    pub(crate) websocket: septa_core::websocket::Config,
    pub(crate) announce: Vec<Multiaddr>,
    pub(crate) port_map: bool,
    pub(crate) limits: septa_core::node::Config,
    pub(crate) seeds: Vec<Multiaddr>,
    pub(crate) dht: Option<DhtSettings>,
    pub(crate) mdns: bool,
    pub(crate) keep: Option<u64>,
    pub(crate) mirror: bool,
    /// Whether the node ends with a command.
    pub(crate) is_temporary: bool,
}

impl Options {
    /// The hash of the group's key.
    pub(crate) fn group(&self) -> Option<String> {
        self.key.as_ref().map(|key| ContentId::of(key.to_hex().as_bytes()).to_string())
    }

    /// The hash of the private network's key.
    pub(crate) fn swarm(&self) -> Option<String> {
        self.swarm_key.as_ref().map(|key| ContentId::of(key.to_saved().as_bytes()).to_string())
    }

    fn closed_group(&self) -> Result<Option<Group>, Failure> {
        match (self.key.clone().map(|key| Group::new(GROUP, key)), self.second_key.clone()) {
            (Some(group), Some(second)) => Ok(Some(group.with_second_key(second))),
            (None, Some(_)) => Err(Failure::new("--second-key-file needs a first key", "add --key-file FILE")),
            (group, None) => Ok(group),
        }
    }
}

impl Service {
    /// Starts the node of a home folder. The caller holds the folder's socket.
    pub(crate) async fn start(context: &Context, mut options: Options) -> Result<Arc<Self>, Failure> {
        let home = &options.home;
        let book = Arc::new(Book::open(home.book()).map_err(book_failure)?);
        let mut state = State::read(home)?;
        let identity = options.identity.as_deref().map_or_else(|| home.identity(), identity_file::load)?;
        options.swarm_key = home.swarm_key(options.swarm_key.take())?;
        context.set_swarm_key(options.swarm_key.clone());
        let builder = context
            .node(identity, None)?
            .config(options.limits.clone())
            .transport_fallback(QUICK_FALLBACK)
            .announce(options.announce.clone())
            .port_mapping(options.port_map)
            .websocket(options.websocket.clone());
        let setup = |node: &Node| {
            if options.is_temporary {
                port_map::report_failures(node);
            }
        };
        let (node, ()) = context.start_node(builder.storage(book.clone()), book_failure, setup).await?;
        let port = listen(&node, &options.listen, state.port).await?;
        options.key = home.group_key(options.key.as_ref())?;
        state.change(home, |state| (state.port, state.keep) = (port, options.keep.or(state.keep)))?;

        let seeds: Vec<_> = options.seeds.iter().chain(state.registries.values().flatten()).cloned().collect();
        if seeds.is_empty() {
            log::expect_to_be_alone();
        }
        let mut mesh = Mesh::builder(&node).mdns(options.mdns).bootstrap(seeds).exchange_config(EXCHANGE);
        let mut files =
            Content::builder(&node).store(home.store()).keep(state.keep.unwrap_or(ContentBuilder::DEFAULT_KEEP));
        if let Some(group) = options.closed_group()? {
            (mesh, files) = (mesh.group(group.clone()), files.group(group));
        }
        let files = files.open().await.map_err(|error| match error {
            ContentError::ClosedStore(marker) => Failure::new(
                "the packages of this home folder belong to a closed team, whose key is missing",
                format!("pass it with --key-file, or delete {} to leave the team", marker.display()),
            ),
            error => content_failure(error),
        })?;
        if let Some(mut dht) = options.dht.clone() {
            // A server that leaves at once would only be a dead entry in the tables of others.
            if options.is_temporary {
                dht.config.mode = Mode::Client;
            }
            files.use_dht(&dht.join(&node)?);
        }
        let service = Arc::new(Self {
            mesh: mesh.build().map_err(Failure::bug)?,
            started: Instant::now(),
            state: state.clone().into(),
            registries: watch::Sender::default(),
            subscriptions: Semaphore::new(MAX_SUBSCRIPTIONS),
            successor: Notify::new(),
            node,
            options,
            book,
            files,
        });
        for key in state.registries.into_keys() {
            drop(service.follow(key, &[], None).await?);
        }
        tokio::spawn(Self::keep_dialing(Arc::downgrade(&service)));
        Ok(service)
    }

    /// Saves everything, and frees the home folder and the port for the next process.
    pub(crate) async fn stop(&self) -> Result<(), Failure> {
        join_all(self.followed().iter().map(|registry| registry.shutdown())).await;
        tokio::join!(self.files.shutdown(), self.mesh.shutdown());
        let stored = shut_down(&self.node).await;
        self.book.close();
        stored
    }
}

/// Listens, by default on every address. Port 0 stands for `last` if that is free. Returns the port to remember.
async fn listen(node: &Node, addresses: &[Binding], mut last: Option<u16>) -> Result<Option<u16>, Failure> {
    let default = addresses.is_empty().then(|| any_tcp_port(Ipv4Addr::UNSPECIFIED));
    for binding in addresses.iter().chain(&default) {
        last = first_port(&listen_again(node, binding, addresses, last).await?);
    }
    if addresses.is_empty() {
        let port = last.unwrap_or(0);
        listen_preferably(node, Transport::Tcp, (Ipv6Addr::UNSPECIFIED, port).into()).await;
        listen_preferably(node, Transport::Quic, (Ipv4Addr::UNSPECIFIED, port).into()).await;
        listen_preferably(node, Transport::Quic, (Ipv6Addr::UNSPECIFIED, port).into()).await;
    }
    Ok(last)
}
