//! Restores a registry, and starts its machine and tasks.

use std::{future::ready, path::Path, sync::Arc, time::Duration};

use septa_core::{
    Identity, PeerId, Role,
    group::{Gate, Group},
};
use septa_mesh::registry::{Config, Follower};

use super::{
    error::{MAX_REGISTRIES, RegistryError},
    handle::Registry,
    mirror,
    shared::Shared,
    store::Store,
    tasks::{self, Dispatcher},
};
use crate::{
    content::{Content, ContentError},
    mesh::{BuildError, Mesh, TopicOptions},
    node::{AcceptError, Node},
    time::after,
};

/// Time to wait for a mesh that is just starting or stopping, and between two looks at it.
const MESH_TIMEOUT: Duration = Duration::from_secs(10);
const MESH_RETRY: Duration = Duration::from_millis(20);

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
        RegistryBuilder { node, files, owner, identity: None, config: Config::default(), mirror: false }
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
    /// New heads travel on the node's [`Mesh`]. If there is none, the node's registries share one with the default
    /// settings. A node has only one mesh, so build your own first.
    ///
    /// # Errors
    /// See [`RegistryError`]. Nothing keeps running.
    pub async fn follow(self) -> Result<Registry, RegistryError> {
        let Self { node, files, owner, identity, config, mirror } = self;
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
        let loading = files.disk().blocking(&**node.runtime(), move || {
            let (store, saved) = Store::open(disk, root.as_deref(), owner, config.max_kept_len)?;
            Ok::<_, RegistryError>((store, Follower::new(config, owner, identity, provider, seed, saved)?))
        });
        let (store, follower) = loading.done().await.ok_or(RegistryError::Closed)??;
        let name = follower.topic().clone();
        let restored = follower.catalogue().log().len();

        let mesh = mesh_of(&node, files.group()).await?;
        let machine = node.run(Gate::new(follower, files.group()).map_err(BuildError::from)?).map_err(|e| match e {
            AcceptError::Taken { .. } => RegistryError::AlreadyFollowed,
            _ => RegistryError::Closed,
        })?;
        let judge = machine.clone();
        let options = TopicOptions::new().capacity(1).async_validator(move |message| {
            ready(judge.with(|gate, now| gate.inner_mut().handle_gossip(now, &message.via, &message.data)))
        });
        let topic = mesh.subscribe_with(name.as_str(), options)?;

        let shared = Shared::new(node, files, machine, store);
        shared.node.spawn("registry", Dispatcher(shared.clone()).run(topic, place));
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
