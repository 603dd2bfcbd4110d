//! The nodes of a disk with their current names, and the resolution of paths.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    io::{self, ErrorKind},
    iter,
    path::{Component, Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use super::node::{Content, FOLDER_MODE, Inode, Kind, Name, NewNode, Node};

const ROOT: Inode = 0;

/// The maximum number of symbolic links that one path can pass, as on Linux.
const MAX_SYMLINKS: u32 = 40;
/// Its `ErrorKind` is unstable. Symbolic links exist only in simulations on Linux.
const ELOOP: i32 = 40;

/// Keeps a node after its removal. It must not be used after the end of its process.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(super) inode: Inode,
    _count: Arc<()>,
}

/// Leads to a node, or to the place for a new one.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "the variants are those of the `*at` calls of POSIX")]
pub enum Target<'a> {
    Open(&'a Handle),
    Path {
        /// Where a relative path starts, if not in the working folder.
        start: Option<&'a Handle>,
        path: &'a Path,
        /// Whether a symbolic link at the end of the path is followed.
        follows: bool,
    },
}

impl<'a> From<&'a Path> for Target<'a> {
    fn from(path: &'a Path) -> Self {
        Self::Path { start: None, path, follows: true }
    }
}

impl<'a> From<&'a Handle> for Target<'a> {
    fn from(handle: &'a Handle) -> Self {
        Self::Open(handle)
    }
}

impl Target<'_> {
    /// Returns the target that stops at a symbolic link at its end.
    pub fn unfollowed(self) -> Self {
        match self {
            Self::Path { start, path, .. } => Self::Path { start, path, follows: false },
            open => open,
        }
    }
}

/// The place that a path leads to.
pub(super) struct Place {
    /// `None` for the root, and for a path that ends with `..`.
    pub(super) name: Option<Name>,
    pub(super) inode: Option<Inode>,
}

impl Place {
    fn unnamed(inode: Inode) -> Self {
        Self { name: None, inode: Some(inode) }
    }
}

pub(super) struct Namespace {
    pub(super) nodes: BTreeMap<Inode, Node>,
    /// It is the root, unless a process has changed it.
    pub(super) working_folder: Option<Handle>,
    names: BTreeMap<Name, Inode>,
}

impl Namespace {
    pub(super) fn new() -> Self {
        let root = Node { links: 1, ..Node::new(NewNode::Folder { mode: FOLDER_MODE }, Duration::ZERO) };
        Self { nodes: BTreeMap::from([(ROOT, root)]), working_folder: None, names: BTreeMap::new() }
    }

    pub(super) fn name_count(&self) -> usize {
        self.names.len()
    }

    pub(super) fn node(&self, inode: Inode) -> &Node {
        &self.nodes[&inode]
    }

    pub(super) fn node_mut(&mut self, inode: Inode) -> &mut Node {
        self.nodes.get_mut(&inode).expect("a node stays while a name, the journal or a handle refers to it")
    }

    pub(super) fn is_folder(&self, inode: Inode) -> bool {
        self.node(inode).kind() == Kind::Folder
    }

    pub(super) fn open(&self, inode: Inode) -> Handle {
        Handle { inode, _count: self.node(inode).handles.clone() }
    }

    /// Gives a name to a node, or to none, and takes it from its previous owner.
    pub(super) fn assign(&mut self, name: &Name, inode: Option<Inode>) {
        if let Some(previous) = self.names.remove(name) {
            self.node_mut(previous).links -= 1;
        }
        let Some(inode) = inode else { return };

        self.names.insert(name.clone(), inode);
        let node = self.node_mut(inode);
        node.links += 1;
        if let Content::Folder(own_name) = &mut node.content {
            *own_name = Some(name.clone());
        }
    }

    pub(super) fn inode<'a>(&self, target: impl Into<Target<'a>>) -> io::Result<Inode> {
        Ok(self.find(target)?.inode.ok_or(ErrorKind::NotFound)?)
    }

    pub(super) fn find<'a>(&self, target: impl Into<Target<'a>>) -> io::Result<Place> {
        match target.into() {
            Target::Open(handle) => Ok(Place::unnamed(handle.inode)),
            Target::Path { start, path, follows } => {
                let start = start.or(self.working_folder.as_ref()).filter(|_| !path.has_root());
                self.walk(start.map_or(ROOT, |start| start.inode), path, follows, &mut 0)
            }
        }
    }

    fn walk(&self, start: Inode, path: &Path, follows: bool, symlinks: &mut u32) -> io::Result<Place> {
        if path.as_os_str().is_empty() {
            return Err(ErrorKind::NotFound.into());
        }

        let mut place = Place::unnamed(start);
        for component in path.components() {
            let folder = self.folder(self.follow(place, symlinks)?.inode)?;
            place = match component {
                Component::Prefix(_) | Component::RootDir => Place::unnamed(ROOT),
                Component::CurDir => Place::unnamed(folder),
                // A removed folder can still be open, and can outlast its parent.
                Component::ParentDir if self.node(folder).links == 0 => return Err(ErrorKind::NotFound.into()),
                Component::ParentDir => Place::unnamed(self.ancestors(folder).nth(1).unwrap_or(ROOT)),
                Component::Normal(name) => {
                    let name = (folder, name.to_owned());
                    Place { inode: self.names.get(&name).copied(), name: Some(name) }
                }
            };
        }
        if follows { self.follow(place, symlinks) } else { Ok(place) }
    }

    /// Returns the place that a symbolic link leads to. Any other place leads to itself.
    fn follow(&self, place: Place, symlinks: &mut u32) -> io::Result<Place> {
        let Place { name: Some((folder, _)), inode: Some(inode) } = place else { return Ok(place) };
        let Content::Symlink(path) = &self.node(inode).content else { return Ok(place) };
        if *symlinks == MAX_SYMLINKS {
            return Err(io::Error::from_raw_os_error(ELOOP));
        }
        *symlinks += 1;
        self.walk(folder, path, true, symlinks)
    }

    pub(super) fn folder(&self, inode: Option<Inode>) -> io::Result<Inode> {
        let inode = inode.ok_or(ErrorKind::NotFound)?;
        if self.is_folder(inode) { Ok(inode) } else { Err(ErrorKind::NotADirectory.into()) }
    }

    /// Returns a folder, and then those above it.
    pub(super) fn ancestors(&self, folder: Inode) -> impl Iterator<Item = Inode> {
        iter::successors(Some(folder), |folder| self.name_of_folder(*folder).map(|(parent, _)| *parent))
    }

    pub(super) fn path_of_folder(&self, folder: Inode) -> io::Result<PathBuf> {
        if self.node(self.folder(Some(folder))?).links == 0 {
            return Err(ErrorKind::NotFound.into());
        }
        let names: Vec<_> = self.ancestors(folder).filter_map(|folder| self.name_of_folder(folder)).collect();
        let mut path = PathBuf::from("/");
        path.extend(names.into_iter().rev().map(|(_, name)| name));
        Ok(path)
    }

    fn name_of_folder(&self, folder: Inode) -> Option<&Name> {
        match &self.node(folder).content {
            Content::Folder(name) => name.as_ref(),
            _ => None,
        }
    }

    pub(super) fn entries(&self, folder: Inode) -> impl Iterator<Item = (&OsString, Inode)> {
        let names = self.names.range((folder, OsString::new())..(folder + 1, OsString::new()));
        names.map(|((_, name), inode)| (name, *inode))
    }

    pub(super) fn paths(&self) -> BTreeMap<PathBuf, Inode> {
        let mut paths = BTreeMap::new();
        let mut pending = vec![(PathBuf::new(), ROOT)];
        while let Some((path, folder)) = pending.pop() {
            pending.extend(self.entries(folder).map(|(name, inode)| (path.join(name), inode)));
            paths.insert(path, folder);
        }
        paths
    }
}
