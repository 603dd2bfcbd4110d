//! Opens the store, and starts the machine.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use septa_core::{
    group::{ExchangeGate, Group},
    machine::Protocol,
};
use septa_mesh::content::{Config, PROTOCOL, Transfers};

use super::{
    error::{At, ContentError},
    files::{Files, Found, Store, Volume},
    handle::Content,
    shared::{Dispatcher, READ_BUFFERS, Shared},
    table::Table,
    worker,
};
use crate::{
    files::Disk,
    node::{AcceptError, Node},
};

impl Content {
    /// Serves content on `node` with the default settings, and remembers it in the folder `store`.
    ///
    /// # Errors
    /// See [`ContentBuilder::open`].
    pub async fn open(node: &Node, store: impl AsRef<Path>) -> Result<Self, ContentError> {
        Self::builder(node).store(store).open().await
    }

    /// Starts configuring content on `node`.
    pub fn builder(node: &Node) -> ContentBuilder {
        ContentBuilder {
            node: node.clone(),
            store: None,
            keep: ContentBuilder::DEFAULT_KEEP,
            group: None,
            config: Config::default(),
            volume: Volume::default(),
        }
    }
}

/// Configures [`Content`].
#[derive(Debug)]
#[must_use]
pub struct ContentBuilder {
    node: Node,
    store: Option<PathBuf>,
    keep: u64,
    group: Option<Group>,
    config: Config,
    volume: Volume,
}

impl ContentBuilder {
    /// The default of [`keep`](Self::keep).
    pub const DEFAULT_KEEP: u64 = 10 << 30;

    /// Sets the folder that holds copies and remembers content across restarts. It is created if necessary.
    ///
    /// Adding in place, saving and resuming also work without one. Default: none.
    pub fn store(mut self, path: impl AsRef<Path>) -> Self {
        self.store = Some(path.as_ref().into());
        self
    }

    /// Sets the maximum number of bytes of content in the store. The least recently used is evicted first.
    ///
    /// Partial downloads count in full. Content that was added on this node counts, but is never evicted or refused.
    /// Default: 10 GiB.
    pub fn keep(mut self, bytes: u64) -> Self {
        self.keep = bytes;
        self
    }

    /// Closes all content to peers that cannot prove the group's key. They get no response and learn no id.
    ///
    /// The store remembers that it is closed, and no longer opens without a group. Default: none.
    pub fn group(mut self, group: Group) -> Self {
        self.group = Some(group);
        self
    }

    /// Sets the limits of transfers. Fetches beyond `max_fetches` wait for their turn. Default: [`Config::default`].
    pub fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    /// Puts the store, and every path that is added or saved, on `disk` instead of the files of the machine.
    ///
    /// This changes nothing on a real runtime. In the simulator, crashes and faults of the disk then reach content and
    /// its registries. It is required on a simulated host that has used a [`Disk`], so that the two see the same files.
    /// Default: none.
    pub fn disk(mut self, disk: &Disk) -> Self {
        self.volume.files = Files(disk.simulated.clone());
        self
    }

    /// Calls `faults` before each change of the disk, for tests. An error takes the place of the change. Default: none.
    pub fn disk_faults(mut self, faults: impl Fn(&Path) -> io::Result<()> + Send + Sync + 'static) -> Self {
        self.volume.faults = Some(Arc::new(faults));
        self
    }

    /// Opens the store, and serves its content.
    ///
    /// # Errors
    /// The store is in use, has another version, needs a group or cannot be read. Or the node already serves content,
    /// or a simulated host needs [`disk`](Self::disk).
    pub async fn open(self) -> Result<Content, ContentError> {
        let Self { node, store, keep, group, mut config, volume } = self;
        if volume.files.0.is_none() && node.runtime().file_system().is_some_and(|files| files.is_used()) {
            let why = "this host has a simulated disk, and content would use real files; call ContentBuilder::disk";
            return Err(io::Error::other(why)).at(store.as_deref().unwrap_or(Path::new(".")));
        }

        let _call = node.begin_call(PROTOCOL).map_err(|_| AcceptError::ShutDown)?;
        let runtime = node.runtime().clone();
        let table = Table::new(&runtime);
        let for_store = volume.clone();
        let has_group = group.is_some();
        let open = move || store.map(|path| Store::open(for_store, &path, has_group)).transpose();
        let opening = volume.files.blocking(&*runtime, open);
        let (store, found) = opening.done().await.ok_or(ContentError::Closed)??.unzip();
        let store_path = store.as_ref().map(|store| store.root.clone());
        config.max_fetches = config.max_fetches.max(1);

        let mut machine = Transfers::new(config.clone(), node.peer_id(), runtime.seed());
        table.with(|state| {
            state.store = store.map(Arc::new);
            state.free_slots = config.max_fetches;
            for Found { id, held, standing, size } in found.into_iter().flatten() {
                state.usage.insert(id, standing, size);
                if let Some(held) = held {
                    state.insert(&mut machine, Arc::new(held));
                }
            }
        });

        let gate = ExchangeGate::new(machine, group)?;
        let protocol = gate.protocols()[0].clone();
        let machine = node.run_observed(gate, Some(Box::new(Dispatcher(table.clone()))))?;
        let buffers = READ_BUFFERS.into();
        let shared = Shared { node: node.clone(), protocol, machine, table, volume, store_path, keep, buffers };
        let content = Content::new(Arc::new(shared));
        for _ in 0..worker::WORKERS {
            node.spawn("content disk", worker::run(content.shared().clone()));
        }

        let trim = |shared: &Shared| {
            shared.trim();
            Ok(())
        };
        content.shared().blocking(trim).await?;
        Ok(content)
    }
}
