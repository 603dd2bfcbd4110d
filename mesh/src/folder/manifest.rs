//! Describes files as the sender's system has them: any names, links, permissions and times.

use alloc::{string::String, vec::Vec};

use bytes::BufMut;

use super::listing::{Entry, EntryKind, Listing, ListingError};
use crate::{hash::MAX_SIZE, take::Take};

const VERSION: u8 = 1;
/// The most bytes in a name. macOS and Windows allow 255 characters.
const MAX_NAME_LEN: usize = 1024;
/// The most bytes in a path or in the target of a link, as on Windows.
const MAX_PATH_LEN: usize = 32_767;
/// The most bytes of an item beside its path and its target.
const ITEM_LEN: usize = 2 + 2 + 8 + 4 + 1 + 16;

/// A file, a folder, or several of them, with all that a [`Listing`] leaves out.
///
/// The content that it describes is the bytes of its files, in order. If it has a [listing](Self::listing), that comes
/// first. No path leads out of the root or through a link, but a name can be impossible on the receiver's system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    name: Vec<u8>,
    items: Vec<Item>,
}

/// An entry of a [`Manifest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The path below the root, with `/` between names. It is empty for the root.
    pub path: Vec<u8>,
    /// The type.
    pub kind: ItemKind,
    /// The permissions, at most `0o777`.
    pub mode: u16,
    /// The time of the last modification: Unix seconds, and nanoseconds.
    pub modified: (i64, u32),
}

/// The type of an [`Item`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ItemKind {
    /// A regular file.
    File {
        /// The length in bytes.
        size: u64,
        /// The part of `size` that takes no space on the sender's disk.
        holes: u64,
    },
    /// A folder.
    Folder,
    /// A symbolic link with this target.
    Link(Vec<u8>),
    /// A socket, a pipe or a device. It is listed so that the receiver knows what is missing.
    Special,
}

impl Manifest {
    /// The most items. With [`MAX_LEN`](Self::MAX_LEN), it stops a sender from filling the receiver's memory.
    pub const MAX_ITEMS: usize = 4_000_000;
    /// The most bytes in an encoded manifest: 512 MiB.
    pub const MAX_LEN: usize = 512 << 20;

    /// Checks items, which are sorted by path. The root has `name`; a folder without one holds several offered paths.
    ///
    /// # Errors
    /// [`TooLarge`](ListingError::TooLarge) for too many items or bytes, or else [`Malformed`](ListingError::Malformed).
    pub fn new(name: Vec<u8>, items: Vec<Item>) -> Result<Self, ListingError> {
        let len = items.iter().map(Item::max_len).fold(name.len().saturating_add(3), usize::saturating_add);
        let size = items.iter().map(Item::size).fold(0, u64::saturating_add);
        if items.len() > Self::MAX_ITEMS || len > Self::MAX_LEN || size > MAX_SIZE {
            return Err(ListingError::TooLarge);
        }
        let has_root = items.first().is_some_and(|root| match root.kind {
            _ if !root.path.is_empty() => false,
            ItemKind::Folder => name.is_empty() || is_name(&name),
            ItemKind::File { .. } => is_name(&name),
            ItemKind::Link(_) | ItemKind::Special => false,
        });
        let manifest = Self { name, items };
        let is_placed = |item: &Item| {
            let parent = manifest.parent(item).and_then(|parent| manifest.items.get(parent));
            is_name(item.name()) && !item.path.starts_with(b"/") && parent.is_some_and(|it| it.kind == ItemKind::Folder)
        };
        let is_valid = has_root
            && manifest.items.is_sorted_by(|one, next| one.path < next.path)
            && manifest.items.iter().all(Item::is_valid)
            && manifest.items.iter().skip(1).all(is_placed);
        if is_valid { Ok(manifest) } else { Err(ListingError::Malformed) }
    }

    /// Decodes a whole manifest.
    ///
    /// # Errors
    /// See [`new`](Self::new). Or it has a later version.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, ListingError> {
        match bytes.take_u8() {
            Some(VERSION) => {}
            version => return Err(version.map_or(ListingError::Malformed, ListingError::Version)),
        }

        let name = take_text(&mut bytes).ok_or(ListingError::Malformed)?;
        let mut items = Vec::new();
        while !bytes.is_empty() {
            if items.len() == Self::MAX_ITEMS {
                return Err(ListingError::TooLarge);
            }
            items.push(Item::decode(&mut bytes).ok_or(ListingError::Malformed)?);
        }
        Self::new(name, items)
    }

    /// Returns the one encoding.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::from([VERSION]);
        put_text(&mut bytes, &self.name);
        for item in &self.items {
            item.encode(&mut bytes);
        }
        bytes
    }

    /// The name of the root; empty if its entries are several offered paths.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// The items. The first is the root, and each comes after its folder.
    pub fn items(&self) -> &[Item] {
        &self.items
    }

    /// Returns the index of the folder that holds `item`; `None` for the root.
    pub fn parent(&self, item: &Item) -> Option<usize> {
        let len = item.path.len().saturating_sub(item.name().len()).saturating_sub(1);
        let folder = item.path.get(..len).filter(|_| !item.path.is_empty())?;
        self.items.binary_search_by(|other| other.path.as_slice().cmp(folder)).ok()
    }

    /// Returns the listing of a folder, which has its files in the same order.
    ///
    /// # Errors
    /// The listing breaks a rule. It is [`Malformed`](ListingError::Malformed) for a single file, a link, a special
    /// file, or a name that is not UTF-8.
    pub fn listing(&self) -> Result<Listing, ListingError> {
        let mut is_empty = alloc::vec![true; self.items.len()];
        for parent in self.items.iter().filter_map(|item| self.parent(item)) {
            if let Some(is_empty) = is_empty.get_mut(parent) {
                *is_empty = false;
            }
        }

        let mut entries = Vec::new();
        for (item, is_empty) in self.items.iter().zip(is_empty) {
            let kind = match item.kind {
                ItemKind::Folder if !is_empty || item.path.is_empty() => continue,
                ItemKind::Folder => EntryKind::EmptyFolder,
                ItemKind::File { .. } if item.path.is_empty() => return Err(ListingError::Malformed),
                ItemKind::File { .. } if item.mode & 0o100 != 0 => EntryKind::Executable,
                ItemKind::File { .. } => EntryKind::File,
                ItemKind::Link(_) | ItemKind::Special => return Err(ListingError::Malformed),
            };
            let path = String::from_utf8(item.path.clone()).map_err(|_| ListingError::Malformed)?;
            entries.push(Entry { path, kind, size: item.size() });
        }
        Listing::new(entries)
    }
}

impl Item {
    /// The last name of the path.
    pub fn name(&self) -> &[u8] {
        self.path.rsplit(|byte| *byte == b'/').next().unwrap_or_default()
    }

    /// The number of bytes that it has in the content.
    pub fn size(&self) -> u64 {
        if let ItemKind::File { size, .. } = self.kind { size } else { 0 }
    }

    fn max_len(&self) -> usize {
        let target = if let ItemKind::Link(target) = &self.kind { target.len() } else { 0 };
        ITEM_LEN.saturating_add(self.path.len()).saturating_add(target)
    }

    fn is_valid(&self) -> bool {
        let fits_kind = match &self.kind {
            ItemKind::File { size, holes } => holes <= size,
            ItemKind::Link(target) => (1..=MAX_PATH_LEN).contains(&target.len()) && !target.contains(&0),
            ItemKind::Folder | ItemKind::Special => true,
        };
        fits_kind && self.path.len() <= MAX_PATH_LEN && self.mode <= 0o777 && self.modified.1 < 1_000_000_000
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        put_text(bytes, &self.path);
        bytes.put_u16(self.mode);
        bytes.put_i64(self.modified.0);
        bytes.put_u32(self.modified.1);
        match &self.kind {
            ItemKind::File { size, holes } => {
                bytes.put_u8(0);
                bytes.put_u64(*size);
                bytes.put_u64(*holes);
            }
            ItemKind::Folder => bytes.put_u8(1),
            ItemKind::Link(target) => {
                bytes.put_u8(2);
                put_text(bytes, target);
            }
            ItemKind::Special => bytes.put_u8(3),
        }
    }

    fn decode(rest: &mut &[u8]) -> Option<Self> {
        let path = take_text(rest)?;
        let mode = rest.take_u16()?;
        let modified = (rest.take_i64()?, rest.take_u32()?);
        let kind = match rest.take_u8()? {
            0 => ItemKind::File { size: rest.take_u64()?, holes: rest.take_u64()? },
            1 => ItemKind::Folder,
            2 => ItemKind::Link(take_text(rest)?),
            3 => ItemKind::Special,
            _ => return None,
        };
        Some(Self { path, kind, mode, modified })
    }
}

fn is_name(name: &[u8]) -> bool {
    !matches!(name, b"" | b"." | b"..") && name.len() <= MAX_NAME_LEN && !name.contains(&0) && !name.contains(&b'/')
}

fn put_text(bytes: &mut Vec<u8>, text: &[u8]) {
    bytes.put_uint(text.len() as u64, 2);
    bytes.put_slice(text);
}

fn take_text(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let len = rest.take_u16()?;
    rest.split_off(..usize::from(len)).map(<[u8]>::to_vec)
}
