//! Hashes files, folders and bytes, and serves them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use septa_mesh::{
    content::FetchError,
    hash::{ContentId, Hash, HashList, Kind, Layout, MAX_SIZE, hash_piece},
};

use super::{
    download::Download,
    error::ContentError,
    files::{Body, Held, scan},
    handle::Content,
    info::{Progress, Reporter},
    shared::Shared,
    table::Writing,
};
use crate::runtime::BoxFuture;

impl Content {
    /// Hashes a file or folder, and serves it from where it is. Await the result for the id.
    ///
    /// Equal names, bytes and executable bits give the same id on every machine. A file that changes later is no longer
    /// served: see [`lost`](Self::lost).
    ///
    /// # Errors
    /// A file cannot be read or changes its size meanwhile, or a folder has a link or breaks the
    /// [rules for listings](super::ListingError).
    pub fn add<'a>(&self, path: impl AsRef<Path>) -> Add<'a> {
        Add { content: self.clone(), path: path.as_ref().into(), copies: false, reporter: Reporter::default() }
    }

    /// Serves bytes from memory, as a file, until [`remove_bytes`](Self::remove_bytes) or a restart.
    ///
    /// # Errors
    /// The node was shut down.
    pub async fn add_bytes(&self, bytes: impl Into<Bytes>) -> Result<ContentId, ContentError> {
        let bytes = bytes.into();
        let hash = move |_: &Shared| {
            let too_large = FetchError::TooLarge { size: bytes.len() as u64, max: MAX_SIZE };
            Held::new(HashList::of(Kind::File, &bytes).ok_or(too_large)?, Kind::File, Body::Memory(bytes))
        };
        self.serve(self.shared().blocking(hash).await?, false).await
    }

    /// Computes the id of a file or folder without serving it.
    ///
    /// # Errors
    /// See [`add`](Self::add).
    pub async fn id_of(&self, path: impl AsRef<Path>) -> Result<ContentId, ContentError> {
        Ok(self.hash(path.as_ref().into(), Reporter::default()).await?.list.id())
    }

    async fn hash(&self, path: PathBuf, mut reporter: Reporter<'_>) -> Result<Held, ContentError> {
        let shared = self.shared();
        let hashing = shared.blocking(move |_| Hashing::new(path)).await?;
        let layout = hashing.layout;
        let mut report = |done| reporter.0(Progress { done, total: layout.size(), resumed: 0 });
        report(0);
        let hashing = shared.for_each_piece(layout, hashing, |_, hashing, number| hashing.hash(number), report).await?;
        shared.blocking(|_| hashing.finish()).await
    }

    async fn serve(&self, held: Held, copies: bool) -> Result<ContentId, ContentError> {
        let (shared, id, held) = (self.shared(), held.list.id(), Arc::new(held));
        let claim = shared.table.claim(id, false).await?;
        if copies {
            let download = shared.blocking(move |shared| shared.store_sink(id).map(Download::new)).await?;
            shared.copy(held, Writing { download, claim, is_own: true }, drop).await?;
        } else {
            shared.blocking(move |shared| shared.commit(&claim, held, true)).await?;
        }
        Ok(id)
    }
}

/// A call of [`Content::add`].
#[derive(Debug)]
#[must_use = "nothing is added until this is awaited"]
pub struct Add<'a> {
    content: Content,
    path: PathBuf,
    copies: bool,
    reporter: Reporter<'a>,
}

impl<'a> Add<'a> {
    /// Copies the content into the store, where it stays until it is [removed](Content::remove).
    pub fn copy(mut self) -> Self {
        self.copies = true;
        self
    }

    /// Calls `report` once the size is known, and then while the bytes are hashed.
    pub fn progress(mut self, report: impl FnMut(Progress) + Send + 'a) -> Self {
        self.reporter = Reporter(Box::new(report));
        self
    }

    async fn run(self) -> Result<ContentId, ContentError> {
        let Self { content, path, copies, reporter } = self;
        if copies && content.store_path().is_none() {
            return Err(ContentError::NoStore);
        }
        content.serve(content.hash(path, reporter).await?, copies).await
    }
}

impl<'a> IntoFuture for Add<'a> {
    type Output = Result<ContentId, ContentError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}

struct Hashing {
    path: PathBuf,
    kind: Kind,
    layout: Layout,
    body: Body,
    buffer: Vec<u8>,
    hashes: Vec<Hash>,
}

impl Hashing {
    fn new(path: PathBuf) -> Result<Self, ContentError> {
        let (kind, layout, body) = scan(&path)?;
        Ok(Self { path, kind, layout, body, buffer: vec![0; layout.piece_len(0)], hashes: Vec::new() })
    }

    fn hash(&mut self, number: u32) -> Result<(), ContentError> {
        let bytes = &mut self.buffer[..self.layout.piece_len(number)];
        self.body.read(self.layout.offset(number), bytes)?;
        self.hashes.extend(hash_piece(self.layout, number, bytes));
        Ok(())
    }

    fn finish(self) -> Result<Held, ContentError> {
        let Self { path, kind, layout, body, hashes, .. } = self;
        // The start of a file that is still growing would pass every later check.
        let is_unchanged = scan(&path)? == (kind, layout, body.clone());
        let list = HashList::new(kind, layout, hashes).filter(|_| is_unchanged);
        Held::new(list.ok_or(ContentError::Changed(path))?, kind, body)
    }
}
