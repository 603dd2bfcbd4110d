//! Restores a registry, and starts its machine and tasks.

use std::{future::ready, path::Path, sync::Arc, time::Duration};

use septa_core::{
    Identity, PeerId, ProtocolId, Role,
    group::{ExchangeGate, Gate, Group},
    machine::Protocol,
};
use septa_mesh::{
    exchange::{self, PeerExchange},
    registry::{Access, Config, Follower},
};

use super::{
    error::{MAX_REGISTRIES, RegistryError},
    handle::Registry,
    mirror,
    notice::Notice,
    shared::Shared,
    store::Store,
    tasks::{self, Dispatcher},
};
use crate::{
    content::{Content, ContentError},
    machine::Running,
    mesh::{BuildError, Mesh, TopicOptions},
    node::{AcceptError, Node},
    time::after,
};

/// Time to wait for a mesh that is just starting or stopping, and between two looks at it.
const MESH_TIMEOUT: Duration = Duration::from_secs(10);
const MESH_RETRY: Duration = Duration::from_millis(20);
/// Content is only found through neighbours, so a small team should soon be fully connected.
const EXCHANGE: exchange::Config =
    exchange::Config { wanted_peers: 16, interval: Duration::from_secs(3), protocol: None };

impl Registry {
    /// Follows the registry of `owner` with the default settings. To found a registry, follow the node's own id.
    ///
    /// # Errors
    /// See [`RegistryBuilder::follow`].
    pub async fn follow(node: &Node, files: &Content, owner: PeerId) -> Result<Self, RegistryError> {
        Self::builder(node, files, owner).follow().await
    }

    /// Starts configuring the registry of `owner`. It uses the store, the group and the DHT of `files`.
    pub fn builder(node: &Node, files: &Content, owner: PeerId) -> RegistryBuilder {
        let node = node.clone();
        let files = files.clone();
        RegistryBuilder { node, files, owner, identity: None, access: None, config: Config::default(), mirror: false }
    }
}

/// Configures a [`Registry`].
#[derive(Debug)]
#[must_use]
pub struct RegistryBuilder {
    node: Node,
    files: Content,
    owner: PeerId,
    identity: Option<Arc<Identity>>,
    access: Option<Access>,
    config: Config,
    mirror: bool,
}

/// The node and each of its registries hold one reference to this.
#[derive(Default)]
struct Places;

impl RegistryBuilder {
    /// Sets a key that signs publications instead of the node's. Followers then cannot look this node up by a release,
    /// and fetch only from the peers that they know. Default: none.
    pub fn identity(self, identity: impl Into<Arc<Identity>>) -> Self {
        Self { identity: Some(identity.into()), ..self }
    }

    /// Sets who can read the registry. The store remembers it. It has no effect while the content has a group.
    ///
    /// If nothing is set or remembered, the owner has [its own read key](Access::of_owner), and every other node follows
    /// the registry as a public one. Default: none.
    pub fn access(self, access: Access) -> Self {
        Self { access: Some(access), ..self }
    }

    /// Sets the limits. Default: [`Config::default`].
    pub fn config(self, config: Config) -> Self {
        Self { config, ..self }
    }

    /// Sets whether every release is fetched into the store. Once that is full, only new releases with the highest
    /// version of their package are. Default: false.
    pub fn mirror(self, mirror: bool) -> Self {
        Self { mirror, ..self }
    }

    /// Loads the saved catalogue, and starts following. It does not wait for peers: see [`Registry::synced`].
    ///
    /// Without a read key, new heads travel on the node's [`Mesh`]. If there is none, the node's registries share one
    /// with the default settings. A node has only one mesh, so build your own first.
    ///
    /// # Errors
    /// See [`RegistryError`]. Nothing keeps running.
    pub async fn follow(self) -> Result<Registry, RegistryError> {
        let Self { node, files, owner, identity, access, config, mirror } = self;
        let root = files.store_path().map(Path::to_owned);
        let place = node.extension::<Places>();
        if Arc::strong_count(&place) > MAX_REGISTRIES + 1 {
            return Err(RegistryError::TooMany);
        } else if mirror && root.is_none() {
            return Err(ContentError::NoStore.into());
        }

        // The registry's own protocol is known only once its follower is loaded from the store of content.
        let _call = files.begin_call().map_err(|_| RegistryError::Closed)?;
        let (own, provider) = node.signer();
        let seed = node.runtime().seed();
        let identity = identity.unwrap_or(own);
        let disk = files.disk();
        let has_group = files.group().is_some();
        let loading = files.disk().blocking(&**node.runtime(), move || {
            let (store, saved) = Store::open(disk, root.as_deref(), owner, config.max_kept_len)?;
            let stored = store.access()?;
            let own_key = (identity.peer_id() == owner && !has_group).then(|| Access::of_owner(&identity));
            let is_newly_closed = own_key.is_some() && access.is_none() && stored.is_none() && !saved.is_empty();
            let follower = Follower::new(config, owner, identity, provider, seed, saved)?;

            let access = access.or(stored.clone()).or(own_key);
            if let Some(access) = &access
                && stored.is_none_or(|stored| stored.encode() != access.encode())
            {
                store.set_access(access)?;
            }
            Ok::<_, RegistryError>((store, follower, access.unwrap_or(Access::Public), is_newly_closed))
        });
        let (store, follower, access, is_newly_closed) = loading.done().await.ok_or(RegistryError::Closed)??;
        let access = if has_group { Access::Public } else { access };
        let follower = follower.with_access(&access);
        let name = follower.topic().clone();
        let restored = follower.catalogue().log().len();

        let mesh = match access {
            Access::Public => Some(mesh_of(&node, files.group()).await?),
            Access::ReadKey(_) => None,
        };
        let gate = Gate::new(follower, files.group().or(access.group())).map_err(BuildError::from)?;
        let machine = node.run(gate).map_err(|e| match e {
            AcceptError::Taken { .. } => RegistryError::AlreadyFollowed,
            _ => RegistryError::Closed,
        })?;
        let exchange = access.group().map(|group| exchange_among(&node, &machine, &name, group)).transpose();
        let exchange = exchange.inspect_err(|_| machine.begin_stop())?;
        let judge = machine.clone();
        let options = TopicOptions::new().capacity(1).async_validator(move |message| {
            ready(judge.with(|gate, now| gate.inner_mut().handle_gossip(now, &message.via, &message.data)))
        });
        let topic = mesh.map(|mesh| mesh.subscribe_with(name.as_str(), options)).transpose()?;

        let shared = Shared::new(node, files, access, machine, store);
        if is_newly_closed {
            shared.notify(Notice::NowPrivate);
        }
        shared.node.spawn("registry", Dispatcher(shared.clone()).run(topic, exchange, place));
        shared.spawn("registry disk", tasks::save_changes(shared.clone()));
        shared.spawn("registry followers", tasks::find_followers(shared.clone()));
        shared.spawn("registry publishers", tasks::find_publishers(shared.clone()));
        if shared.read(Follower::key) == owner {
            shared.spawn("registry owners", tasks::confirm_owners(shared.clone()));
        }

        if mirror {
            mirror::start(&shared, restored);
        }
        Ok(Registry::new(shared, restored))
    }
}

/// Lets the followers of a private registry find each other. The node's open exchange does not name them.
fn exchange_among(
    node: &Node,
    followers: &Running<Gate<Follower>>,
    registry: &ProtocolId,
    group: Group,
) -> Result<Running<ExchangeGate<PeerExchange>>, RegistryError> {
    let protocol = followers.without_waking(|gate, _| gate.served().first().cloned());
    let config = exchange::Config { protocol, ..EXCHANGE };
    let exchange = PeerExchange::new(config, node.peer_id(), node.runtime().seed());
    let gate = ProtocolId::new(&format!("{registry}/peers")).and_then(|name| exchange.into_gate(name, Some(group)));
    let running = node.run(gate.map_err(BuildError::from)?).map_err(|_| RegistryError::Closed)?;

    // The registry's own gate reports the strangers.
    let events = running.clone();
    node.spawn("registry peers", async move { while events.next().await.is_some() {} });
    Ok(running)
}

async fn mesh_of(node: &Node, group: Option<Group>) -> Result<Mesh, RegistryError> {
    let deadline = after(&**node.runtime(), MESH_TIMEOUT);
    loop {
        if let Some(mesh) = Mesh::running_on(node) {
            let is_same = match (mesh.group(), &group) {
                (Some(one), Some(other)) => {
                    one.verify(&[0; 32], Role::Listener, &other.prove(&[0; 32], Role::Dialer)).is_ok()
                }
                (one, other) => one.is_none() && other.is_none(),
            };
            return if is_same { Ok(mesh) } else { Err(RegistryError::OtherGroup) };
        }
        let built = group.iter().fold(Mesh::builder(node), |builder, group| builder.group(group.clone())).build();
        match built {
            Err(BuildError::Node(AcceptError::Taken { .. })) if node.runtime().now() < deadline => {}
            Err(BuildError::Node(AcceptError::ShutDown)) => return Err(RegistryError::Closed),
            result => return Ok(result?),
        }
        node.runtime().sleep(MESH_RETRY).await;
    }
}
