//! The application's handle.

use std::{fmt, path::Path, sync::Arc};

use septa_core::group::Group;
use septa_mesh::hash::{ContentId, Kind};
use sha2::{Digest, Sha256};

use super::{
    error::ContentError,
    files::Held,
    info::Info,
    shared::{Delivery, Shared},
    table::Line,
};
use crate::dht::Dht;

/// Adds, fetches and serves files and folders. Cheap to clone; dropping the last clone stops serving.
///
/// Every peer that knows an id can fetch its content, unless a [group](super::ContentBuilder::group) is set. Calls that
/// change the same content wait for each other. Dropping a future cancels its call, but a last step that has begun,
/// such as the final rename, still ends.
///
/// The node's [shutdown](crate::Node::shutdown_gracefully) waits for every call but [`lost`](Self::lost), and for the pieces
/// that peers have requested. It refuses further requests, unless [`copies`](Self::copies) is waiting. If its deadline cuts
/// anything off, it fails, and the calls end with [`ContentError::Closed`].
#[derive(Clone)]
#[must_use = "dropping the handle stops serving"]
#[doc(alias = "blobs")]
pub struct Content(Arc<Owner>);

struct Owner(Arc<Shared>);

impl Content {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self(Arc::new(Owner(shared)))
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.0.0
    }

    /// Makes the node's shutdown wait until the result is dropped.
    #[cfg(feature = "packages")]
    pub(crate) fn begin_call(&self) -> Result<crate::calls::Call, ContentError> {
        self.shared().begin_call()
    }

    /// Lets peers fetch pieces during the node's shutdown, for a call that waits until they have some content.
    pub(crate) fn begin_delivery(&self) -> Delivery {
        Delivery::new(self.shared().clone())
    }

    fn held(&self, id: ContentId) -> Option<Arc<Held>> {
        self.shared().table.with(|state| state.held(id).cloned())
    }

    /// Whether this node has all of the content. A changed file counts until it is read.
    pub fn has(&self, id: ContentId) -> bool {
        self.held(id).is_some()
    }

    /// Describes content that this node [has](Self::has).
    pub fn info(&self, id: ContentId) -> Option<Info> {
        self.held(id).map(|held| held.info)
    }

    /// The disk that holds the store.
    #[cfg(feature = "packages")]
    pub(crate) fn disk(&self) -> super::files::Files {
        self.shared().files().clone()
    }

    /// The folder of the store, as an absolute path. Other files can be kept in it.
    pub fn store_path(&self) -> Option<&Path> {
        self.shared().store_path.as_deref()
    }

    /// The [group](super::ContentBuilder::group) to which the content is closed.
    pub fn group(&self) -> Option<Group> {
        self.shared().machine.without_waking(|gate, _| gate.group().cloned())
    }

    /// The DHT that is [in use](Self::use_dht).
    pub fn dht(&self) -> Option<Dht> {
        self.shared().table.with(|state| state.dht.clone())
    }

    /// The configured [maximum](super::ContentBuilder::keep) of the store in bytes.
    pub fn keep(&self) -> u64 {
        self.shared().keep
    }

    /// The bytes that count towards [`keep`](super::ContentBuilder::keep).
    pub fn stored_bytes(&self) -> u64 {
        self.shared().table.with(|state| state.usage.bytes())
    }

    /// The bytes of this content that were sent to peers.
    pub fn served_bytes(&self, id: ContentId) -> u64 {
        self.shared().without_turn(|_, machine, _| machine.served_bytes(&id))
    }

    /// Adds the metrics of the content to a registry, which reads them at each scrape and does not keep it running.
    #[cfg(feature = "metrics")]
    pub fn register_metrics(&self, registry: &mut prometheus_client::registry::Registry) {
        crate::metrics::register(registry, crate::metrics::Part::Content, self.shared().machine.source());
    }

    /// Asks `dht` for providers when no neighbour has some content, and announces content that is added in place.
    ///
    /// The DHT sees a hash of each id. So a stranger who knows an id learns its providers, even those in a closed
    /// group.
    pub fn use_dht(&self, dht: &Dht) {
        self.shared().table.with(|state| {
            state.dht = (!state.is_closed).then(|| dht.clone());
            for held in state.on_disk.values() {
                state.announce(held, true);
            }
        });
    }

    /// Computes the SHA-256 of content that this node has. For a folder, it covers the listing and then the files.
    ///
    /// # Errors
    /// The content is not held, has changed or cannot be read.
    pub async fn sha256(&self, id: ContentId) -> Result<[u8; 32], ContentError> {
        let held = self.held(id).ok_or(ContentError::NotHeld(id))?;
        let _call = self.shared().begin_call()?;
        let each = |shared: &Shared, (held, hasher): &mut (Arc<Held>, Sha256), number| {
            shared.read(held, &held.piece(number), &[]).map(|bytes| hasher.update(bytes))
        };
        let (_, hasher) = self.shared().for_each_piece(held.list.layout(), (held, Sha256::new()), each, drop).await?;
        Ok(hasher.finalize().into())
    }

    /// Reads a file that this node has into memory. [`info`](Self::info) tells its size beforehand.
    ///
    /// # Errors
    /// The content is not held, is a folder, has changed or cannot be read.
    pub async fn read(&self, id: ContentId) -> Result<Vec<u8>, ContentError> {
        let held = self.held(id).ok_or(ContentError::NotHeld(id))?;
        if held.info.kind == Kind::Folder {
            return Err(ContentError::IsFolder(id));
        }
        let _call = self.shared().begin_call()?;
        let each = |shared: &Shared, (held, file): &mut (Arc<Held>, Vec<u8>), number| {
            shared.read(held, &held.piece(number), &[]).map(|bytes| file.extend_from_slice(&bytes))
        };
        Ok(self.shared().for_each_piece(held.list.layout(), (held, Vec::new()), each, drop).await?.1)
    }

    /// Waits until `count` connected peers claim to have all of the content. It does not make them fetch it.
    ///
    /// # Errors
    /// This node does not have the content, or was shut down.
    pub async fn copies(&self, id: ContentId, count: usize) -> Result<(), ContentError> {
        let shared = self.shared();
        let _call = shared.begin_call()?;
        let _delivery = self.begin_delivery();
        let mut is_enough = false;
        while !is_enough {
            self.held(id).ok_or(ContentError::NotHeld(id))?;
            shared.with(|_, machine, now| machine.count_copies(now, &id));
            let round = shared.machine.until(|gate| {
                is_enough = gate.inner().copies(&id) >= count;
                is_enough || !gate.inner().is_counting_copies(&id)
            });
            if !round.await {
                return Err(ContentError::Closed);
            }
        }
        Ok(())
    }

    /// Waits until this node no longer has the content: a read has found it changed, or it was evicted or removed.
    ///
    /// # Errors
    /// The node was shut down first.
    pub async fn lost(&self, id: ContentId) -> Result<(), ContentError> {
        let lost = self.shared().table.wait(Line::Lost(id), |state| match state.held(id) {
            Some(_) => state.is_closed.then_some(Err(ContentError::Closed)),
            None => Some(Ok(())),
        });
        lost.await
    }

    /// Stops serving content, and deletes it from memory and from the store. Files outside the store stay.
    ///
    /// # Errors
    /// The store cannot be changed. The content can then be served again after a restart.
    pub async fn remove(&self, id: ContentId) -> Result<(), ContentError> {
        let _call = self.shared().begin_call()?;
        let claim = self.shared().table.claim(id, false).await?;
        self.remove_bytes(id);
        self.shared().blocking(move |shared| shared.remove(&claim)).await
    }

    /// Frees the memory of [`add_bytes`](Self::add_bytes). Other copies stay.
    pub fn remove_bytes(&self, id: ContentId) {
        self.shared().with(|state, machine, _| {
            let removed = state.in_memory.remove(&id)?;
            state.update(machine, id);
            // Returned, so that it is dropped outside the lock.
            Some(removed)
        });
    }

    /// Stops serving, ends all calls with [`ContentError::Closed`], and waits until the store can be opened again.
    pub async fn shutdown(&self) {
        self.shared().machine.stop().await;
        self.shared().table.wait(Line::Idle, |state| (state.blocking == 0).then_some(())).await;
    }
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Content").field("store", &self.store_path()).finish_non_exhaustive()
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.machine.begin_stop();
    }
}
