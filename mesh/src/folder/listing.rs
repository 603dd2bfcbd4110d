//! The list of a folder's files, and its encoding.

use alloc::{string::String, vec::Vec};
use core::ops::Range;

use bytes::BufMut;

use super::path::{PathError, caseless, check_path};
use crate::{hash::Layout, take::Take};

/// The most files in a folder, at all depths.
pub const MAX_FILES: usize = 100_000;
/// The most folders in a folder, at all depths. Stops a listing of deep paths from creating millions.
pub const MAX_FOLDERS: usize = 100_000;
/// The most bytes in an encoded listing: 16 MiB.
pub const MAX_LISTING_SIZE: usize = 16 * 1024 * 1024;

const VERSION: u8 = 1;
/// The version and the length of the listing.
const HEADER_LEN: usize = 1 + 4;
/// The kind, the size and the length of the path.
const ENTRY_HEADER_LEN: usize = 1 + 8 + 2;

/// The type of an [`Entry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A file that cannot be executed.
    File = 0,
    /// A file that can be executed.
    Executable = 1,
    /// A folder without entries. Other folders follow from the paths.
    EmptyFolder = 2,
}

/// A file or an empty folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The path in the folder, with `/` between names.
    pub path: String,
    /// The type.
    pub kind: EntryKind,
    /// The size in bytes; 0 for a folder.
    pub size: u64,
}

/// Consecutive bytes of one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span<'a> {
    /// The file.
    pub entry: &'a Entry,
    /// The offset in the file.
    pub offset: u64,
    /// The number of bytes, at least 1.
    pub len: usize,
}

/// Why a listing is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ListingError {
    /// A path breaks the rules.
    #[error("{0:?}: {1}")]
    Path(String, PathError),
    /// Two paths cannot both exist on every system.
    #[error("{0:?} and {1:?} collide on systems that ignore case")]
    Collision(String, String),
    /// It exceeds [`MAX_FILES`], [`MAX_FOLDERS`] or [`MAX_LISTING_SIZE`].
    #[error("a folder can have at most {MAX_FILES} files, {MAX_FOLDERS} folders and 16 MiB of paths")]
    TooMany,
    /// The content exceeds [`MAX_SIZE`](crate::hash::MAX_SIZE).
    #[error("a folder can have at most 4 TiB")]
    TooLarge,
    /// A later version of Septa wrote it.
    #[error("the listing has the unknown version {0}; {advice}", advice = self.advice())]
    Version(u8),
    /// The bytes are not the one encoding of a listing.
    #[error("the listing is malformed")]
    Malformed,
}

septa_core::error_hints!(ListingError {
    Self::Version(_) => "update Septa",
});

septa_core::error_codes!(ListingError {
    Self::Path(..) | Self::Collision(..) => ("invalid_argument", false),
    Self::TooMany | Self::TooLarge => ("too_long", false),
    Self::Version(_) => ("newer_format", false),
    Self::Malformed => ("damaged", false),
});

/// The entries of a folder, checked and sorted by path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    entries: Vec<Entry>,
    /// The offset in the content at which each entry ends.
    ends: Vec<u64>,
    encoded_len: usize,
    files: usize,
    layout: Layout,
}

impl Listing {
    /// Sorts and checks entries.
    ///
    /// # Errors
    /// See [`ListingError`].
    pub fn new(mut entries: Vec<Entry>) -> Result<Self, ListingError> {
        let files = entries.iter().filter(|entry| entry.kind != EntryKind::EmptyFolder).count();
        let lens = entries.iter().map(|entry| entry.path.len().saturating_add(ENTRY_HEADER_LEN));
        let encoded_len = lens.fold(HEADER_LEN, usize::saturating_add);
        if files > MAX_FILES || encoded_len > MAX_LISTING_SIZE {
            return Err(ListingError::TooMany);
        }

        entries.sort_unstable_by(|a, b| a.path.cmp(&b.path));
        let mut size = encoded_len as u64;
        let mut ends = Vec::with_capacity(entries.len());
        for entry in &entries {
            check_path(&entry.path).map_err(|error| ListingError::Path(entry.path.clone(), error))?;
            if entry.kind == EntryKind::EmptyFolder && entry.size > 0 {
                return Err(ListingError::Malformed);
            }
            size = size.saturating_add(entry.size);
            ends.push(size);
        }

        let layout = Layout::new(size).ok_or(ListingError::TooLarge)?;
        if count_names(&entries)?.saturating_sub(files) > MAX_FOLDERS {
            return Err(ListingError::TooMany);
        }
        Ok(Self { entries, ends, encoded_len, files, layout })
    }

    /// Reads the length of the listing from the first piece of a folder.
    ///
    /// # Errors
    /// The header is invalid.
    pub fn peek_len(start: &[u8]) -> Result<usize, ListingError> {
        let &[version, len @ ..] = start.first_chunk::<HEADER_LEN>().ok_or(ListingError::Malformed)?;
        match u32::from_be_bytes(len) as usize {
            _ if version != VERSION => Err(ListingError::Version(version)),
            ..HEADER_LEN => Err(ListingError::Malformed),
            len @ HEADER_LEN..=MAX_LISTING_SIZE => Ok(len),
            _ => Err(ListingError::TooMany),
        }
    }

    /// Decodes the listing at the start of a folder, and ignores the bytes after it.
    ///
    /// # Errors
    /// See [`ListingError`].
    pub fn decode(start: &[u8]) -> Result<Self, ListingError> {
        let mut rest = start.get(HEADER_LEN..Self::peek_len(start)?).ok_or(ListingError::Malformed)?;
        let mut entries = Vec::<Entry>::new();
        while !rest.is_empty() {
            if entries.len() == MAX_FILES + MAX_FOLDERS {
                return Err(ListingError::TooMany);
            }
            let entry =
                decode_entry(&mut rest).filter(|entry| entries.last().is_none_or(|last| last.path < entry.path));
            entries.push(entry.ok_or(ListingError::Malformed)?);
        }
        Self::new(entries)
    }

    /// Returns the bytes with which the content begins.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.encoded_len);
        bytes.put_u8(VERSION);
        bytes.put_uint(self.encoded_len as u64, 4);
        for entry in &self.entries {
            bytes.put_u8(entry.kind as u8);
            bytes.put_u64(entry.size);
            bytes.put_uint(entry.path.len() as u64, 2);
            bytes.put_slice(entry.path.as_bytes());
        }
        bytes
    }

    /// The entries, in the order of their bytes.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The number of files.
    pub fn files(&self) -> usize {
        self.files
    }

    /// The size of the content: the listing and all files.
    pub fn layout(&self) -> Layout {
        self.layout
    }

    /// Returns the parts of files that make up a range of the content, in order. The listing belongs to no file.
    pub fn spans(&self, range: Range<u64>) -> impl Iterator<Item = Span<'_>> {
        let Range { start: from, end: to } = range;
        let first = self.ends.partition_point(|&end| end <= from);
        let entries = self.entries.iter().skip(first).zip(self.ends.iter().skip(first));
        let spans = entries.map_while(move |(entry, &end)| {
            let start = end.saturating_sub(entry.size);
            let len = usize::try_from(end.min(to).checked_sub(start.max(from))?).ok()?;
            Some(Span { entry, offset: from.saturating_sub(start), len })
        });
        spans.filter(|span| span.len > 0)
    }
}

fn decode_entry(rest: &mut &[u8]) -> Option<Entry> {
    let tag = rest.take_u8()?;
    let kinds = [EntryKind::File, EntryKind::Executable, EntryKind::EmptyFolder];
    let kind = kinds.into_iter().find(|&kind| kind as u8 == tag)?;
    let size = rest.take_u64()?;
    let len = rest.take_u16()?;
    let path = str::from_utf8(rest.split_off(..usize::from(len))?).ok()?.into();
    Some(Entry { path, kind, size })
}

/// Counts the files and folders of the tree, and checks that each name has one spelling and one type.
fn count_names(entries: &[Entry]) -> Result<usize, ListingError> {
    let mut sorted: Vec<_> = entries.iter().map(|entry| (caseless(&entry.path), entry.path.as_str())).collect();
    sorted.sort_unstable();
    let common = |a: &str, b: &str, by| a.split(by).zip(b.split(by)).take_while(|(a, b)| a == b).count();
    let depth = |path: &str| path.split('/').count();
    let mut names = 0usize;
    let mut previous_key = "";
    let mut previous = "";

    for (key, path) in &sorted {
        let shared = common(previous_key, key, '\0');
        if shared != common(previous, path, '/') || shared == depth(previous) {
            return Err(ListingError::Collision(previous.into(), (*path).into()));
        }
        names = names.saturating_add(depth(path).saturating_sub(shared));
        previous_key = key;
        previous = path;
    }
    Ok(names)
}
