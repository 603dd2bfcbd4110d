//! Hashes files, folders and bytes, and serves them.

use std::{collections::VecDeque, io::ErrorKind, ops::Range, path::Path, sync::Arc};

use bytes::Bytes;
use septa_mesh::{
    content::FetchError,
    hash::{ContentId, Hash, HashList, Kind, Layout, MAX_SIZE, hash_piece},
};

use super::{
    download::Download,
    error::ContentError,
    files::{Body, Files, Held, Scanned, Selection},
    handle::Content,
    info::{Info, Progress, Reporter},
    shared::{PIECES_PER_STEP, Shared},
    table::Writing,
};
use crate::{runtime::BoxFuture, tasks::yield_now};

/// The steps of hashing that run at a time. More would make a rotating disk seek.
const PARALLEL_STEPS: usize = 4;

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
        let selection = Selection::of(path.as_ref());
        Add { content: self.clone(), selection, copies: false, reporter: Reporter::default() }
    }

    /// Serves bytes from memory, as a file, until [`remove_bytes`](Self::remove_bytes) or a restart.
    ///
    /// # Errors
    /// The node was shut down.
    pub async fn add_bytes(&self, bytes: impl Into<Bytes>) -> Result<ContentId, ContentError> {
        let _call = self.shared().begin_call()?;
        let bytes = bytes.into();
        let kind = Kind::File;
        let hash = move |_: &Shared| {
            let size = bytes.len() as u64;
            let list = HashList::of(kind, &bytes).ok_or(FetchError::TooLarge { size, max: MAX_SIZE })?;
            Ok(Held { list, info: Info { kind, size, files: 1 }, body: Body::Memory(bytes) })
        };
        self.serve(Arc::new(self.shared().blocking(hash).await?), false).await
    }

    /// Computes the id of a file or folder without serving it.
    ///
    /// The id of a file is the hash that `b3sum` prints. No folder has the id of a file.
    ///
    /// # Errors
    /// See [`add`](Self::add).
    pub async fn id_of(&self, path: impl AsRef<Path>) -> Result<ContentId, ContentError> {
        let _call = self.shared().begin_call()?;
        Ok(self.hash(self.scan(Selection::of(path.as_ref())).await?, drop).await?.id())
    }

    /// Finds the files of a selection, without reading them.
    pub(crate) async fn scan(&self, selection: Selection) -> Result<Unhashed, ContentError> {
        let scan = |shared: &Shared| {
            let (scanned, paths) = selection.scan(shared.files())?;
            let (kind, layout, body) = selection.lay_out(&scanned, paths)?;
            Ok(Unhashed { selection, scanned, kind, layout, body })
        };
        self.shared().blocking(scan).await
    }

    /// Hashes files, and serves them from where they are or from a copy in the store.
    pub(crate) async fn add_scanned(
        &self,
        files: Unhashed,
        copies: bool,
        report: impl FnMut(Progress),
    ) -> Result<Source, ContentError> {
        let source = self.hash(files, report).await?;
        self.serve(source.held.clone(), copies).await.map(|_| source)
    }

    async fn hash(&self, files: Unhashed, mut report: impl FnMut(Progress)) -> Result<Source, ContentError> {
        let shared = self.shared();
        let kind = files.kind;
        let layout = files.layout;
        let body = files.body.clone();
        let mut report = |done| report(Progress { done, total: layout.size(), resumed: 0 });
        report(0);

        let mut starts = (0..layout.pieces()).step_by(PIECES_PER_STEP as usize);
        let mut running = VecDeque::new();
        let mut hashes = Vec::new();
        loop {
            for start in starts.by_ref().take(PARALLEL_STEPS - running.len()) {
                let body = body.clone();
                let pieces = start..layout.pieces().min(start + PIECES_PER_STEP);
                running.push_back(shared.start(move |shared| hash_pieces(shared.files(), &body, layout, pieces))?);
            }

            let Some(step) = running.pop_front() else { break };
            hashes.extend(step.done().await.ok_or(ContentError::Closed)??);
            report(layout.offset(u32::try_from(hashes.len()).unwrap_or(u32::MAX)));
            // In the simulator, blocking work can end at once.
            yield_now().await;
        }

        let fold = move |shared: &Shared| {
            Held::new(shared.files(), HashList::new(kind, layout, hashes).ok_or_else(|| body.changed())?, kind, body)
        };
        self.confirm(Source { held: Arc::new(shared.blocking(fold).await?), files }).await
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
            (true, source) => Err(ContentError::Changed(source.files.selection.path().into())),
            (false, source) => Ok(source),
        }
    }

    async fn serve(&self, held: Arc<Held>, copies: bool) -> Result<ContentId, ContentError> {
        let shared = self.shared();
        let id = held.list.id();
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
    selection: Selection,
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
}

impl<'a> IntoFuture for Add<'a> {
    type Output = Result<ContentId, ContentError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { content, selection, copies, reporter } = self;
        Box::pin(async move {
            if copies && content.store_path().is_none() {
                return Err(ContentError::NoStore);
            }
            let _call = content.shared().begin_call()?;
            Ok(content.add_scanned(content.scan(selection).await?, copies, reporter.0).await?.id())
        })
    }
}

/// Files of the user, as they were found.
#[derive(Clone)]
pub(crate) struct Unhashed {
    selection: Selection,
    pub(crate) scanned: Scanned,
    pub(crate) kind: Kind,
    layout: Layout,
    body: Body,
}

/// Files of the user, as they were hashed.
#[derive(Clone)]
pub(crate) struct Source {
    files: Unhashed,
    held: Arc<Held>,
}

impl Source {
    pub(crate) fn id(&self) -> ContentId {
        self.held.list.id()
    }

    /// Takes new stamps, and returns whether they differ. Fails if the names or sizes have changed.
    fn restamp(mut self, files: &Files) -> Result<(bool, Self), ContentError> {
        let Unhashed { selection, scanned, .. } = &mut self.files;
        match selection.scan(files) {
            Ok((current, _)) => match scanned.difference(&current, selection) {
                Some(path) => Err(ContentError::Changed(path)),
                None => Ok((std::mem::replace(&mut scanned.stamps, current.stamps) != scanned.stamps, self)),
            },
            Err(ContentError::Io { path, error }) if error.kind() == ErrorKind::NotFound => {
                Err(ContentError::Changed(path))
            }
            Err(error) => Err(error),
        }
    }
}

fn hash_pieces(files: &Files, body: &Body, layout: Layout, pieces: Range<u32>) -> Result<Vec<Hash>, ContentError> {
    let mut buffer = vec![0; layout.piece_len(pieces.start)];
    let hash = |number| {
        let bytes = &mut buffer[..layout.piece_len(number)];
        body.read(files, layout.offset(number), bytes)?;
        hash_piece(layout, number, bytes).ok_or_else(|| body.changed())
    };
    pieces.map(hash).collect()
}
