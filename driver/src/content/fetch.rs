//! Gets content from peers, or from this machine if it has it.

use std::{
    future::poll_fn,
    path::{Path, PathBuf},
    sync::Arc,
    task::Poll,
    time::Duration,
};

use bytes::Bytes;
use septa_core::PeerId;
use septa_mesh::{
    content::{FetchError, Request},
    hash::{ContentId, HashList, MAX_SIZE},
};

use super::{
    download::{Download, Sink},
    error::ContentError,
    files::{Body, Held, Restoring, Staging},
    handle::Content,
    info::{Info, Progress, Reporter},
    shared::Shared,
    table::Writing,
};
use crate::dht::Key;

/// The default limit of a fetch into memory. Stops an id from a stranger from filling it.
const MAX_IN_MEMORY: u64 = 64 << 20;
/// Providers after which a lookup in the DHT ends. They name further ones.
const ENOUGH_PROVIDERS: usize = 8;

impl Content {
    /// Prepares to fetch content. [`save`](Fetch::save), [`keep`](Fetch::keep) or [`bytes`](Fetch::bytes) starts it.
    ///
    /// Content that this node has is copied, and needs no peer. Each verified piece is served at once.
    pub fn fetch<'a>(&self, id: ContentId) -> Fetch<'a> {
        Fetch {
            content: self.clone(),
            id,
            request: Request::default(),
            max_size: None,
            is_background: false,
            reporter: Reporter::default(),
        }
    }
}

/// A call of [`Content::fetch`].
#[derive(Debug)]
#[must_use = "nothing is fetched until `save`, `keep` or `bytes` is awaited"]
pub struct Fetch<'a> {
    content: Content,
    id: ContentId,
    request: Request,
    max_size: Option<u64>,
    is_background: bool,
    reporter: Reporter<'a>,
}

#[derive(Clone)]
enum Target {
    Memory,
    Store,
    Path(PathBuf, Option<Arc<Restoring>>),
}

impl<'a> Fetch<'a> {
    /// Adds a peer to ask first. It is dialed if necessary, and is told the id. Default: none.
    ///
    /// Connected peers are asked too, but by a hash from which they cannot learn the id.
    pub fn from(mut self, peer: PeerId) -> Self {
        self.request.from.push(peer);
        self
    }

    /// Refuses content of more bytes. Default: 4 TiB, and 64 MiB for [`bytes`](Self::bytes).
    pub fn max_size(mut self, bytes: u64) -> Self {
        self.max_size = Some(bytes);
        self
    }

    /// Sets the time without a provider after which the fetch fails. Raising it bridges longer cuts. Default: 10 s.
    pub fn idle_timeout(mut self, idle_timeout: Duration) -> Self {
        self.request.idle_timeout = idle_timeout;
        self
    }

    /// Calls `report` when further pieces are verified, up to once for each.
    pub fn progress(mut self, report: impl FnMut(Progress) + Send + 'a) -> Self {
        self.reporter = Reporter(Box::new(report));
        self
    }

    /// Lets every peer that is asked learn the id.
    #[cfg(feature = "packages")]
    pub(crate) fn public(mut self, is_public: bool) -> Self {
        self.request.is_public = is_public;
        self
    }

    /// Makes the fetch neither delay nor fail a shutdown.
    #[cfg(feature = "packages")]
    pub(crate) fn in_background(mut self) -> Self {
        self.is_background = true;
        self
    }

    /// Saves the file or folder as `path`, and serves it from there. Missing parent folders are created.
    ///
    /// `path` appears once every byte is verified and on the disk. Until then the pieces are in a hidden folder beside
    /// it. That folder stays after an error or a crash, and the next save of this id beside it resumes.
    ///
    /// After a cut, the fetch dials again. A new download that cannot fit on the disk fails after its first piece.
    ///
    /// Some file systems, such as NFS, cannot rename a folder without replacing. There `path` is first created empty,
    /// and a crash at that moment leaves it empty.
    ///
    /// # Errors
    /// `path` exists, the peers do not deliver, or the disk fails. Nothing is overwritten. If only the last sync
    /// fails, `path` is there, and the error says so.
    pub async fn save(self, path: impl AsRef<Path>) -> Result<Info, ContentError> {
        self.restore(path.as_ref(), None).await
    }

    /// Like [`save`](Self::save), by the manifest of an offer if there is one.
    pub(crate) async fn restore(self, path: &Path, restoring: Option<Arc<Restoring>>) -> Result<Info, ContentError> {
        Ok(self.run(Target::Path(path.into(), restoring), MAX_SIZE).await?.info)
    }

    /// Puts the content into the store, and serves it until it is [evicted](super::ContentBuilder::keep).
    ///
    /// A [`save`](Self::save) after this gives the user files to change, while the node goes on serving the original.
    ///
    /// # Errors
    /// There is no store or no room in it, the peers do not deliver, or the disk fails. The next call resumes.
    pub async fn keep(self) -> Result<Info, ContentError> {
        Ok(self.run(Target::Store, MAX_SIZE).await?.info)
    }

    /// Returns the bytes of a file. The node keeps no copy; to serve them, pass them to [`Content::add_bytes`].
    ///
    /// # Errors
    /// The content is a folder or too large, or the peers do not deliver.
    pub async fn bytes(self) -> Result<Bytes, ContentError> {
        let id = self.id;
        match &self.run(Target::Memory, MAX_IN_MEMORY).await?.body {
            Body::Memory(bytes) => Ok(bytes.clone()),
            _ => Err(ContentError::NotHeld(id)),
        }
    }

    async fn run(mut self, target: Target, default_max_size: u64) -> Result<Arc<Held>, ContentError> {
        let shared = self.content.shared().clone();
        let _call = if self.is_background { None } else { Some(shared.begin_call()?) };
        let id = self.id;
        let max = self.max_size.unwrap_or(default_max_size);
        self.request.max_size = max;

        // It repeats if this machine's copy turns out to be lost.
        loop {
            let claim = shared.table.claim(id, true).await?;
            let to = target.clone();
            let open = move |shared: &Shared| Ok(Writing { download: to.open(shared, id)?, claim, is_own: false });
            let writing = shared.blocking(open).await?;

            if writing.claim.has_slot {
                return self.download(Arc::new(writing)).await;
            }
            let Some(held) = shared.table.with(|state| state.held(id).cloned()) else { continue };
            let size = held.info.size;
            if size > max {
                return Err(FetchError::TooLarge { size, max }.into());
            }

            let mut report = |done| self.reporter.0(Progress { done, total: size, resumed: done });
            if matches!((&target, &held.body), (Target::Store, Body::Stored(_)) | (Target::Memory, Body::Memory(_))) {
                report(size);
                return Ok(held);
            }

            let result = shared.copy(held, writing, report).await;
            if result.is_ok() || self.content.has(id) {
                return result;
            }
        }
    }

    async fn download(self, writing: Arc<Writing>) -> Result<Arc<Held>, ContentError> {
        let Self { content, id, request, reporter, .. } = self;
        let fetching = Fetching { shared: content.shared(), id, writing: writing.clone() };
        fetching.start(Request { resume: writing.download.is_worth_checking(), ..request })?;
        let list = fetching.wait(reporter).await?;
        content.shared().blocking(move |shared| shared.finish(&writing, list)).await
    }
}

impl Target {
    fn open(self, shared: &Shared, id: ContentId) -> Result<Download, ContentError> {
        shared.touch(id);
        Ok(Download::new(
            shared.volume.clone(),
            match self {
                Self::Memory => Sink::Memory,
                Self::Store => shared.store_sink(id)?,
                Self::Path(path, restoring) => {
                    Sink::User(Box::new(Staging::open(shared.volume.clone(), id, &path, restoring)?))
                }
            },
        ))
    }
}

/// A fetch in the machine. Dropping it cancels the fetch, unless the content is held by then.
struct Fetching<'a> {
    shared: &'a Shared,
    id: ContentId,
    writing: Arc<Writing>,
}

impl Fetching<'_> {
    fn start(&self, request: Request) -> Result<(), ContentError> {
        self.shared.with(|state, machine, now| {
            if state.is_closed {
                return Err(ContentError::Closed);
            }
            state.fetching.insert(self.id, self.writing.clone());
            Ok(machine.fetch(now, self.id, request)?)
        })
    }

    async fn wait(&self, mut reporter: Reporter<'_>) -> Result<HashList, ContentError> {
        let mut lookup = None;
        poll_fn(|cx| {
            let updates = self.writing.download.take_updates(cx.waker());
            if let Some(progress) = updates.progress {
                (reporter.0)(progress);
            }
            if updates.wants_providers {
                lookup.get_or_insert_with(|| Box::pin(self.look_up()));
            }
            lookup.take_if(|lookup| lookup.as_mut().poll(cx).is_ready());
            updates.end.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// A failed lookup is no error: a neighbour may still get the content, and the machine reports it if none does.
    async fn look_up(&self) {
        let Some(dht) = self.shared.table.with(|state| state.dht.clone()) else { return };
        // A shutdown waits for the fetch itself, unless that is in the background.
        let dht = dht.in_background();
        for provider in dht.find_holders(Key::content(self.id.as_bytes()), ENOUGH_PROVIDERS).await.unwrap_or_default() {
            // The DHT has put those addresses into the book that are safe to dial. A DNS name could lead anywhere.
            self.shared.with(|_, machine, now| machine.add_provider(now, &self.id, provider.id, &[]));
        }
    }
}

impl Drop for Fetching<'_> {
    fn drop(&mut self) {
        self.shared.with(|state, machine, _| {
            let removed = state.fetching.remove(&self.id)?;
            state.update(machine, self.id);
            // Returned, so that it is dropped outside the lock.
            Some(removed)
        });
    }
}
