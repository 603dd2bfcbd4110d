//! Lists files and folders of the user.

use std::{
    ffi::OsString,
    fmt, fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use septa_mesh::{
    folder::{Item, ItemKind, ListingError, MAX_FILES, MAX_FOLDERS, Manifest},
    hash::{Kind, Layout},
};

use super::{
    access::{Files, Metadata, Stamp},
    body::Body,
    long_path::reach,
    stamp::check_length,
    tree::{Tree, below},
};
use crate::content::error::{At, ContentError, Result};

const NOT_A_FILE: &str = "links, pipes and devices are not transferred; remove it, or pack the folder with tar";
const TOO_MANY: &str = "an offer can have at most 4 million entries, 512 MiB of paths and 4 TiB of bytes";

/// Takes the full path of an entry and whether it is a folder, and returns whether it is included.
pub(crate) type Filter = Arc<dyn Fn(&Path, bool) -> bool + Send + Sync>;

/// The paths that make up one content.
#[derive(Clone)]
pub(crate) struct Selection {
    /// Each path with its name in the manifest. Several become the entries of a folder without a name.
    pub(crate) roots: Vec<(OsString, PathBuf)>,
    pub(crate) filter: Option<Filter>,
    /// Whether the manifest reaches the receiver, so that a folder needs no listing.
    pub(crate) is_offer: bool,
}

/// The state of a [`Selection`] at one time.
#[derive(Clone)]
pub(crate) struct Scanned {
    pub(crate) manifest: Arc<Manifest>,
    /// One for each file.
    pub(crate) stamps: Arc<[Stamp]>,
    /// The real path; empty if there are several.
    root: PathBuf,
}

struct Found {
    item: Item,
    path: PathBuf,
    stamp: Option<Stamp>,
}

struct Walk<'a> {
    files: &'a Files,
    selection: &'a Selection,
    found: Vec<Found>,
}

impl Selection {
    pub(crate) fn of(path: &Path) -> Self {
        Self { roots: vec![("_".into(), path.into())], filter: None, is_offer: false }
    }

    /// The path for errors about the whole selection. It is empty if there are several.
    pub(crate) fn path(&self) -> &Path {
        if let [(_, path)] = &self.roots[..] { path } else { Path::new("") }
    }

    /// Finds the names and sizes. A root can be a link, which is followed; links below it are not.
    ///
    /// Also returns the full path of each item.
    pub(crate) fn scan(&self, files: &Files) -> Result<(Scanned, Vec<PathBuf>)> {
        let mut walk = Walk { files, selection: self, found: Vec::new() };
        let (name, root) = if let [(name, path)] = &self.roots[..] {
            (name.as_encoded_bytes().to_vec(), walk.root(Vec::new(), path)?)
        } else {
            let item = Item { path: Vec::new(), kind: ItemKind::Folder, mode: 0o777, modified: (0, 0) };
            walk.found.push(Found { item, path: PathBuf::new(), stamp: None });
            self.roots.iter().try_for_each(|(name, path)| walk.root(name.as_encoded_bytes().into(), path).map(drop))?;
            Default::default()
        };
        walk.found.sort_unstable_by(|one, other| one.item.path.cmp(&other.item.path));

        let mut items = Vec::new();
        let mut paths = Vec::new();
        let mut stamps = Vec::new();
        for Found { item, path, stamp } in walk.found {
            items.push(item);
            paths.push(path);
            stamps.extend(stamp);
        }

        let manifest = Manifest::new(name, items).map_err(|error| match error {
            ListingError::TooLarge if self.is_offer => unsupported(self.path(), TOO_MANY),
            ListingError::Malformed if self.is_offer => unsupported(self.path(), "a name is invalid, or given twice"),
            error => ContentError::Listing(error),
        })?;
        Ok((Scanned { manifest: Arc::new(manifest), stamps: stamps.into(), root }, paths))
    }

    /// Lays the files of a [`scan`](Self::scan) out as one content.
    pub(crate) fn lay_out(&self, scanned: &Scanned, paths: Vec<PathBuf>) -> Result<(Kind, Layout, Body)> {
        let manifest = &*scanned.manifest;
        let root = scanned.root.clone();
        let (kind, size, body) = match (&manifest.items()[0].kind, manifest.listing()) {
            (ItemKind::File { size, .. }, _) => (Kind::File, *size, Body::File(root)),
            (_, Ok(listing)) if !self.is_offer => {
                (Kind::Folder, listing.layout().size(), Body::Folder(root, Arc::new(Tree::new(&listing))))
            }
            (_, Err(error)) if !self.is_offer => return Err(ContentError::Listing(error)),
            (_, listing) => {
                let head = listing.as_ref().map(|listing| listing.encode()).unwrap_or_default();
                let tree = Tree::of_manifest(head, manifest, paths, false);
                let kind = if listing.is_ok() { Kind::Folder } else { Kind::File };
                (kind, tree.size(), Body::Folder(root, Arc::new(tree)))
            }
        };
        let layout = Layout::new(size).ok_or(ContentError::Listing(ListingError::TooLarge))?;
        Ok((kind, layout, body))
    }
}

impl fmt::Debug for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.roots.iter().map(|(_, path)| path)).finish()
    }
}

impl Scanned {
    /// Returns the first entry whose name, size, target or permissions differ, as a path of `selection`.
    pub(crate) fn difference(&self, other: &Self, selection: &Selection) -> Option<PathBuf> {
        // A listing has only the executable bit of files.
        let mode = |item: &Item| match item.kind {
            _ if selection.is_offer => item.mode,
            ItemKind::File { .. } if !item.path.is_empty() => item.mode & 0o100,
            _ => 0,
        };

        let is_same = |(one, other): &(&Item, &Item)| {
            let is_file = |item: &Item| matches!(item.kind, ItemKind::File { .. });
            (&one.path, one.size(), mode(one)) == (&other.path, other.size(), mode(other))
                && (one.kind == other.kind || (is_file(one) && is_file(other)))
        };
        let old = self.manifest.items();
        let new = other.manifest.items();
        let same = old.iter().zip(new).take_while(is_same).count();
        match [old, new].iter().filter_map(|items| items.get(same)).map(|item| &item.path).min() {
            Some(path) => Some(below(selection.path(), String::from_utf8_lossy(path).as_ref().as_ref()).into()),
            None => (self.root != other.root).then(|| selection.path().into()),
        }
    }
}

impl Walk<'_> {
    /// Adds `path` and all below it under `name`. Returns its real path.
    fn root(&mut self, name: Vec<u8>, path: &Path) -> Result<PathBuf> {
        let files = self.files;
        let is_alone = name.is_empty();
        // First, because a pipe such as /dev/stdin has no real path.
        let (metadata, real) = match files.metadata(path) {
            Ok(metadata) if metadata.is_dir || metadata.is_file => (metadata, files.canonicalize(path).at(path)?),
            Ok(_) if is_alone => return Err(unsupported(path, "it is neither a file nor a folder")),
            Ok(special) => (special, path.into()),
            Err(error) if is_alone => return Err(error).at(path),
            // A shell's `*` also names links that lead nowhere.
            Err(_) => (files.symlink_metadata(path).at(path)?, path.into()),
        };

        if is_alone && Layout::new(metadata.len).is_none() {
            return Err(unsupported(path, "it is larger than 4 TiB"));
        }

        let mut next = self.found.len();
        self.add(name, real.clone(), metadata)?;
        while let Some(Found { item, path, .. }) = self.found.get(next) {
            next += 1;
            if item.kind == ItemKind::Folder {
                self.add_children(&item.path.clone(), &path.clone())?;
            }
        }
        Ok(real)
    }

    fn add_children(&mut self, prefix: &[u8], folder: &Path) -> Result<()> {
        for child in self.files.children(folder).at(folder)? {
            let child = child.at(folder)?;
            let full = folder.join(&child.name);
            // Before the metadata, which a folder that cannot be entered does not give.
            if self.selection.filter.as_ref().is_some_and(|filter| !filter(&full, self.files.is_dir(&child, &full))) {
                continue;
            }
            if !self.selection.is_offer && child.name.to_str().is_none() {
                return Err(unsupported(&full, "its name is not UTF-8"));
            }
            let path = [prefix, if prefix.is_empty() { b"" } else { b"/" }, child.name.as_encoded_bytes()].concat();
            let metadata = self.files.child_metadata(&child, &full).at(&full)?;
            self.add(path, full, metadata)?;
        }
        Ok(())
    }

    fn add(&mut self, path: Vec<u8>, full: PathBuf, metadata: Metadata) -> Result<()> {
        if self.selection.is_offer && self.found.len() == Manifest::MAX_ITEMS {
            return Err(unsupported(self.selection.path(), TOO_MANY));
        } else if !self.selection.is_offer && self.found.len() > MAX_FILES + MAX_FOLDERS {
            return Err(ContentError::Listing(ListingError::TooMany));
        }
        let kind = if metadata.is_dir {
            ItemKind::Folder
        } else if metadata.is_file {
            check_length(self.files, &full, &metadata)?;
            ItemKind::File { size: metadata.len, holes: metadata.len.saturating_sub(metadata.stored) }
        } else if !self.selection.is_offer {
            return Err(unsupported(&full, NOT_A_FILE));
        } else if metadata.is_link {
            ItemKind::Link(
                reach(&full).and_then(|link| fs::read_link(&*link)).at(&full)?.into_os_string().into_encoded_bytes(),
            )
        } else {
            ItemKind::Special
        };
        let item = Item { path, kind, mode: metadata.mode, modified: metadata.stamp.modified };
        self.found.push(Found { item, path: full, stamp: metadata.is_file.then_some(metadata.stamp) });
        Ok(())
    }
}

fn unsupported(path: &Path, reason: &'static str) -> ContentError {
    ContentError::Unsupported { path: path.into(), reason }
}
