//! Content that is being written: its destination, the pieces it has, and updates for the caller.

use std::{
    collections::BTreeMap,
    mem,
    path::PathBuf,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
    task::Waker,
};

use bytes::Bytes;
use septa_mesh::{
    content::{FetchError, Outcome, Piece},
    hash::{HashList, Kind},
};

use super::{
    error::{ContentError, Result},
    files::{Body, Held, Staging, Volume},
    info::Progress,
};
use crate::waiters::{Woken, set_waker};

static ZEROS: [u8; 4096] = [0; 4096];

/// The place to which pieces are written.
pub(super) enum Sink {
    Memory,
    Store(PathBuf),
    User(Box<Staging>),
}

pub(super) struct Download {
    volume: Volume,
    sink: Sink,
    /// Whether the sink had bytes before.
    resumes: bool,
    /// Whether pieces of zeros are found in the holes of files.
    skips_holes: bool,
    /// Set by the first verified piece.
    kind: OnceLock<Kind>,
    status: Mutex<Status>,
}

#[derive(Default)]
struct Status {
    has_piece: Vec<bool>,
    in_memory: BTreeMap<u32, Bytes>,
    progress: Progress,
    updates: Updates,
    caller: Option<Waker>,
}

/// Changes that the caller has not seen yet.
#[derive(Default)]
pub(super) struct Updates {
    pub(super) progress: Option<Progress>,
    pub(super) wants_providers: bool,
    pub(super) end: Option<Result<HashList>>,
}

impl Download {
    pub(super) fn new(volume: Volume, sink: Sink) -> Self {
        let resumes = match &sink {
            Sink::Memory => false,
            Sink::Store(path) => volume.files.exists(path),
            Sink::User(staging) => volume.files.exists(&staging.data),
        };
        let skips_holes = matches!(&sink, Sink::User(staging) if staging.skips_holes());
        Self { volume, sink, resumes, skips_holes, kind: OnceLock::new(), status: Mutex::default() }
    }

    /// Whether the sink can have a piece that was not fetched.
    pub(super) fn is_worth_checking(&self) -> bool {
        self.resumes || self.skips_holes
    }

    /// Whether the next write is the first to the store.
    pub(super) fn needs_room(&self) -> bool {
        matches!(self.sink, Sink::Store(..)) && self.kind.get().is_none()
    }

    /// Writes a verified piece. `is_local` if it did not come from a peer.
    pub(super) fn write(&self, piece: &Piece, bytes: Bytes, is_local: bool) -> Result<Outcome> {
        let kind = self.kind.get().map_or_else(|| self.begin(piece, &bytes), |kind| Ok(*kind))?;
        match &self.sink {
            Sink::Memory => {}
            Sink::Store(path) => self.volume.write(path, piece.layout.offset(piece.number), &bytes)?,
            Sink::User(staging) => staging.write(kind, piece, &bytes)?,
        }
        self.count(piece, bytes, is_local)
    }

    fn begin(&self, piece: &Piece, bytes: &[u8]) -> Result<Kind> {
        let whole = (piece.layout.pieces() == 1).then(|| piece.content.verify(bytes)).flatten();
        let kind = whole.unwrap_or(if piece.is_folder { Kind::Folder } else { Kind::File });
        // How much of an earlier attempt counts is not known yet.
        let needed = if self.resumes { 0 } else { piece.layout.size() };
        match &self.sink {
            Sink::Memory if kind == Kind::Folder => return Err(ContentError::IsFolder(piece.content)),
            Sink::Memory => {}
            Sink::Store(path) => self.volume.check_space(path, needed).and_then(|()| self.volume.create(path))?,
            Sink::User(staging) => {
                let needed = needed.saturating_sub(staging.holes());
                self.volume.check_space(&staging.destination, needed).and_then(|()| staging.begin(kind))?
            }
        }
        Ok(*self.kind.get_or_init(|| kind))
    }

    /// Takes a piece over if an earlier attempt has left it.
    pub(super) fn check(&self, piece: &Piece) -> Result<Outcome> {
        let found = match &self.sink {
            Sink::Memory => return Ok(Outcome::Wrong),
            Sink::Store(path) => Body::Stored(path.clone()).read_piece(&self.volume.files, piece, &[]),
            Sink::User(staging) => staging.read(self.kind()?, piece),
        };
        let Ok(bytes) = found else { return Ok(Outcome::Wrong) };
        let is_hole = self.skips_holes && bytes.chunks(ZEROS.len()).all(|chunk| ZEROS.starts_with(chunk));
        self.count(piece, bytes, self.resumes && !is_hole)
    }

    fn count(&self, piece: &Piece, bytes: Bytes, is_local: bool) -> Result<Outcome> {
        let outcome = match piece.number {
            0 if piece.is_folder => Outcome::Listing { pieces: Staging::listing_pieces(piece.layout, &bytes)? },
            _ => Outcome::Good,
        };
        let mut status = self.status();
        status.has_piece.resize(piece.layout.pieces() as usize, false);
        if !mem::replace(&mut status.has_piece[piece.number as usize], true) {
            status.progress.total = piece.layout.size();
            status.progress.done += bytes.len() as u64;
            status.progress.resumed += if is_local { bytes.len() as u64 } else { 0 };
            status.updates.progress = Some(status.progress);
        }
        if matches!(self.sink, Sink::Memory) {
            status.in_memory.insert(piece.number, bytes);
        }
        Ok(outcome)
    }

    /// Returns `header`, followed by a piece that was written or taken over.
    pub(super) fn serve(&self, piece: &Piece, header: &[u8]) -> Result<Bytes> {
        match &self.sink {
            Sink::Memory => {
                let bytes = self.status().in_memory.get(&piece.number).cloned().ok_or(FetchError::Disk)?;
                Ok([header, &bytes].concat().into())
            }
            Sink::Store(path) => Body::Stored(path.clone()).read_piece(&self.volume.files, piece, header),
            Sink::User(staging) => staging.serve(self.kind()?, piece, header),
        }
    }

    /// Completes the content. It relies on its own count of the pieces, not on the machine's.
    pub(super) fn finish(&self, list: HashList) -> Result<Held> {
        let kind = self.kind()?;
        let layout = list.layout();
        if self.status().progress.done != layout.size() {
            return Err(FetchError::Disk.into());
        }

        let body = match &self.sink {
            Sink::Memory => {
                let pieces: Vec<_> = self.status().in_memory.values().cloned().collect();
                Body::Memory(pieces.concat().into())
            }
            Sink::Store(path) => self.volume.seal(path, layout.size()).map(|()| Body::Stored(path.clone()))?,
            Sink::User(staging) => staging.finish(kind, layout)?,
        };
        Held::new(&self.volume.files, list, kind, body)
    }

    /// Changes the pending updates, and wakes the caller.
    pub(super) fn update(&self, woken: &mut Woken, change: impl FnOnce(&mut Updates)) {
        let mut status = self.status();
        change(&mut status.updates);
        woken.extend(status.caller.take());
    }

    /// Reports the end. The first cause counts.
    pub(super) fn end(&self, woken: &mut Woken, result: Result<HashList>) {
        self.update(woken, |updates| _ = updates.end.get_or_insert(result));
    }

    /// Takes the pending updates, and registers `caller` for the next.
    pub(super) fn take_updates(&self, caller: &Waker) -> Updates {
        let mut status = self.status();
        set_waker(&mut status.caller, caller);
        mem::take(&mut status.updates)
    }

    fn kind(&self) -> Result<Kind> {
        Ok(*self.kind.get().ok_or(FetchError::Disk)?)
    }

    fn status(&self) -> MutexGuard<'_, Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
