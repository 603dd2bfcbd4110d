//! Hashes files, folders and bytes, and serves them.

use std::{
    io::ErrorKind,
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
    files::{Body, Files, Held, Stamp, scan, stamps},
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
    /// A file cannot be read or changes meanwhile, or its length is not its reported size, as in `/proc`. Or a folder
    /// has a link or breaks the [rules for listings](super::ListingError).
    pub fn add<'a>(&self, path: impl AsRef<Path>) -> Add<'a> {
        Add { content: self.clone(), path: path.as_ref().into(), copies: false, reporter: Reporter::default() }
    }

    /// Serves bytes from memory, as a file, until [`remove_bytes`](Self::remove_bytes) or a restart.
    ///
    /// # Errors
    /// The node was shut down.
    pub async fn add_bytes(&self, bytes: impl Into<Bytes>) -> Result<ContentId, ContentError> {
        let bytes = bytes.into();
        let hash = move |shared: &Shared| {
            let too_large = FetchError::TooLarge { size: bytes.len() as u64, max: MAX_SIZE };
            Held::new(
                shared.files(),
                HashList::of(Kind::File, &bytes).ok_or(too_large)?,
                Kind::File,
                Body::Memory(bytes),
            )
        };
        self.serve(Arc::new(self.shared().blocking(hash).await?), false).await
    }

    /// Computes the id of a file or folder without serving it.
    ///
    /// # Errors
    /// See [`add`](Self::add).
    pub async fn id_of(&self, path: impl AsRef<Path>) -> Result<ContentId, ContentError> {
        Ok(self.hash(path.as_ref().into(), Reporter::default()).await?.id())
    }

    async fn hash(&self, path: PathBuf, mut reporter: Reporter<'_>) -> Result<Source, ContentError> {
        let shared = self.shared();
        let hashing = shared.blocking(move |shared| Hashing::new(shared.files(), path)).await?;
        let layout = hashing.layout;
        let mut report = |done| reporter.0(Progress { done, total: layout.size(), resumed: 0 });
        report(0);
        let hashing = shared
            .for_each_piece(layout, hashing, |shared, hashing, number| hashing.hash(shared.files(), number), report)
            .await?;
        self.confirm(shared.blocking(|shared| hashing.finish(shared.files())).await?).await
    }

    /// Fails unless adding the path again would give the same id. Reads the files only if their stamps have changed.
    pub(crate) async fn confirm(&self, source: Source) -> Result<Source, ContentError> {
        let shared = self.shared();
        let (is_touched, source) = shared.blocking(|shared| source.restamp(shared.files())).await?;
        if !is_touched {
            return Ok(source);
        }
        let verify = |shared: &Shared, Source { held, .. }: &mut Source, number| {
            held.body.read_piece(shared.files(), &held.piece(number), &[]).map(drop)
        };
        let source = shared.for_each_piece(source.held.list.layout(), source, verify, drop).await?;
        match shared.blocking(|shared| source.restamp(shared.files())).await? {
            (true, source) => Err(ContentError::Changed(source.path)),
            (false, source) => Ok(source),
        }
    }

    async fn serve(&self, held: Arc<Held>, copies: bool) -> Result<ContentId, ContentError> {
        let (shared, id) = (self.shared(), held.list.id());
        let claim = shared.table.claim(id, false).await?;
        if copies {
            let download =
                shared.blocking(move |shared| Ok(Download::new(shared.volume.clone(), shared.store_sink(id)?))).await?;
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

    pub(crate) async fn run(self) -> Result<Source, ContentError> {
        let Self { content, path, copies, reporter } = self;
        if copies && content.store_path().is_none() {
            return Err(ContentError::NoStore);
        }
        let source = content.hash(path, reporter).await?;
        content.serve(source.held.clone(), copies).await.map(|_| source)
    }
}

impl<'a> IntoFuture for Add<'a> {
    type Output = Result<ContentId, ContentError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async { Ok(self.run().await?.id()) })
    }
}

/// A file or folder of the user, as it was hashed.
#[derive(Clone)]
pub(crate) struct Source {
    path: PathBuf,
    held: Arc<Held>,
    stamps: Vec<Stamp>,
}

impl Source {
    pub(crate) fn id(&self) -> ContentId {
        self.held.list.id()
    }

    /// Takes new stamps, and returns whether they differ. Fails if the names or sizes have changed.
    fn restamp(self, files: &Files) -> Result<(bool, Self), ContentError> {
        let Held { list, info, body } = &*self.held;
        let current = scan(files, &self.path).and_then(|found| {
            (found == (info.kind, list.layout(), body.clone())).then(|| stamps(files, body, info.size)).transpose()
        });
        match current {
            Ok(Some(stamps)) => Ok((stamps != self.stamps, Self { stamps, ..self })),
            Ok(None) => Err(ContentError::Changed(self.path)),
            Err(ContentError::Io { path, error }) if error.kind() == ErrorKind::NotFound => {
                Err(ContentError::Changed(path))
            }
            Err(error) => Err(error),
        }
    }
}

struct Hashing {
    path: PathBuf,
    kind: Kind,
    layout: Layout,
    body: Body,
    stamps: Vec<Stamp>,
    buffer: Vec<u8>,
    hashes: Vec<Hash>,
}

impl Hashing {
    fn new(files: &Files, path: PathBuf) -> Result<Self, ContentError> {
        let (kind, layout, body) = scan(files, &path)?;
        let stamps = stamps(files, &body, layout.size())?;
        Ok(Self { path, kind, layout, body, stamps, buffer: vec![0; layout.piece_len(0)], hashes: Vec::new() })
    }

    fn hash(&mut self, files: &Files, number: u32) -> Result<(), ContentError> {
        let bytes = &mut self.buffer[..self.layout.piece_len(number)];
        self.body.read(files, self.layout.offset(number), bytes)?;
        self.hashes.extend(hash_piece(self.layout, number, bytes));
        Ok(())
    }

    fn finish(self, files: &Files) -> Result<Source, ContentError> {
        let Self { path, kind, layout, body, stamps, hashes, .. } = self;
        let list = HashList::new(kind, layout, hashes).ok_or_else(|| body.changed())?;
        Ok(Source { path, held: Arc::new(Held::new(files, list, kind, body)?), stamps })
    }
}
