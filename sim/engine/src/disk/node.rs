//! A file, folder or symbolic link, apart from its names.

#![allow(missing_docs, reason = "the names are those of POSIX")]

use std::{
    ffi::OsString,
    io::{self, ErrorKind},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use super::file::File;

pub(super) type Inode = u64;
/// A folder, and a name in it.
pub(super) type Name = (Inode, OsString);

pub(super) const FOLDER_MODE: u32 = 0o755;

pub(super) struct Node {
    pub(super) content: Content,
    pub(super) attributes: Attributes,
    /// The number of names that a program sees.
    pub(super) links: u32,
    /// The number of names, with those that a crash can bring back.
    pub(super) references: u32,
    /// Each open handle has a clone.
    pub(super) handles: Arc<()>,
    /// A sync of this node commits the journal up to this position.
    pub(super) journal_position: u64,
    /// The position in the journal after its latest new name. 0 after a rename, which no sync of the node makes durable.
    pub(super) linked_position: u64,
    /// Whether a program has synced this very node.
    pub(super) was_synced: bool,
    /// The end of the journal at its last sync.
    pub(super) synced_position: u64,
}

pub(super) enum Content {
    File(File),
    /// The root has no name.
    Folder(Option<Name>),
    Symlink(PathBuf),
}

/// The types of nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    File,
    Folder,
    Symlink,
}

/// The metadata that a program can set. A crash does not undo it.
#[derive(Clone, Copy, Debug)]
pub struct Attributes {
    /// The permission bits.
    pub mode: u32,
    /// The owner and the group, if they were changed.
    pub owner: [Option<u32>; 2],
    /// Reading does not update it, as with `noatime`. All times count from 1970.
    pub accessed: Duration,
    pub modified: Duration,
    pub changed: Duration,
    pub created: Duration,
}

/// Describes a node.
#[derive(Clone, Copy, Debug)]
pub struct Metadata {
    pub inode: u64,
    pub kind: Kind,
    pub len: u64,
    pub links: u32,
    pub attributes: Attributes,
}

/// A node that is to be created.
#[derive(Debug)]
pub enum NewNode {
    File { mode: u32 },
    Folder { mode: u32 },
    Symlink(PathBuf),
}

impl Node {
    pub(super) fn new(new: NewNode, now: Duration) -> Self {
        let (content, mode) = match new {
            NewNode::File { mode } => (Content::File(File::default()), mode),
            NewNode::Folder { mode } => (Content::Folder(None), mode),
            NewNode::Symlink(target) => (Content::Symlink(target), 0o777),
        };
        let attributes =
            Attributes { mode, owner: [None; 2], accessed: now, modified: now, changed: now, created: now };
        Self {
            content,
            attributes,
            links: 0,
            references: 0,
            handles: Arc::default(),
            journal_position: 0,
            linked_position: 0,
            was_synced: false,
            synced_position: 0,
        }
    }

    pub(super) fn kind(&self) -> Kind {
        match self.content {
            Content::File(_) => Kind::File,
            Content::Folder(_) => Kind::Folder,
            Content::Symlink(_) => Kind::Symlink,
        }
    }

    pub(super) fn len(&self) -> usize {
        match &self.content {
            Content::File(file) => file.bytes.len(),
            Content::Folder(_) => 0,
            Content::Symlink(target) => target.as_os_str().len(),
        }
    }

    pub(super) fn metadata(&self, inode: Inode) -> Metadata {
        Metadata { inode, kind: self.kind(), len: self.len() as u64, links: self.links, attributes: self.attributes }
    }

    pub(super) fn file(&self) -> io::Result<&File> {
        match &self.content {
            Content::File(file) => Ok(file),
            _ => Err(ErrorKind::IsADirectory.into()),
        }
    }

    pub(super) fn file_mut(&mut self) -> io::Result<&mut File> {
        match &mut self.content {
            Content::File(file) => Ok(file),
            _ => Err(ErrorKind::IsADirectory.into()),
        }
    }

    pub(super) fn touch(&mut self, now: Duration) {
        self.attributes.modified = now;
        self.attributes.changed = now;
    }
}
