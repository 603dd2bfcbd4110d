//! The listing of a folder, and its paths.

use alloc::{collections::BTreeMap, string::String};
use std::path::{Component, Path};

use crate::folder::{Entry, EntryKind, Item, ItemKind, Listing, Manifest};

/// Decodes a listing. It must have one encoding, safe paths, and a file for each byte after it. So must a manifest.
pub fn folder_listing(data: &[u8]) {
    if let Ok(manifest) = Manifest::decode(data) {
        assert_eq!(manifest.encode(), data);
        assert_stays_inside(&manifest);
    }
    let Ok(listing) = Listing::decode(data) else { return };
    let (encoded, layout) = (listing.encode(), listing.layout());
    assert!(data.starts_with(&encoded));
    assert_is_a_safe_tree(&listing);
    for piece in [0, layout.pieces() / 2, layout.last_piece()] {
        let (start, end) = (layout.offset(piece), layout.offset(piece + 1));
        assert!(listing.spans(start..end).all(|span| span.offset + span.len as u64 <= span.entry.size));
        let covered: u64 = listing.spans(start..end).map(|span| span.len as u64).sum();
        assert_eq!(covered, end - (encoded.len() as u64).clamp(start, end));
    }
}

/// Takes each line as a path. Accepted paths must stay in the folder and never name one file twice.
pub fn folder_paths(data: &[u8]) {
    let item = |path: &[u8]| {
        let kind = if path.ends_with(b"@") { ItemKind::Link(b"..".into()) } else { ItemKind::Folder };
        Item { path: path.into(), kind, mode: 0, modified: (0, 0) }
    };
    let paths = [&[][..]].into_iter().chain(data.split(|byte| *byte == b'\n')).take(64);
    if let Ok(manifest) = Manifest::new(Default::default(), paths.map(item).collect()) {
        assert_stays_inside(&manifest);
        assert_eq!(Manifest::decode(&manifest.encode()), Ok(manifest));
    }
    let entry = |path: &str| Entry { path: path.into(), kind: EntryKind::File, size: 1 };
    if let Ok(listing) = Listing::new(String::from_utf8_lossy(data).split('\n').take(64).map(entry).collect()) {
        assert_is_a_safe_tree(&listing);
        assert_eq!(Listing::decode(&listing.encode()), Ok(listing));
    }
}

/// Follows each path name by name. All but the last must be folders that were created before.
fn assert_stays_inside(manifest: &Manifest) {
    let mut tree = BTreeMap::new();
    for (number, item) in manifest.items().iter().enumerate().skip(1) {
        let mut names = item.path.split(|byte| *byte == b'/');
        assert!(names.clone().all(|name| !matches!(name, b"" | b"." | b"..") && !name.contains(&0)));
        let last = names.next_back().unwrap();
        let folder = names.fold(0, |folder, name| tree[&(folder, name)]);
        assert!(manifest.items()[folder].kind == ItemKind::Folder && manifest.parent(item) == Some(folder));
        assert!(tree.insert((folder, last), number).is_none());
    }
}

/// Creates the entries in a model of a file system that ignores case.
fn assert_is_a_safe_tree(listing: &Listing) {
    let mut tree = BTreeMap::new();
    for Entry { path, .. } in listing.entries() {
        assert!(!path.contains(['\\', ':']) && !path.contains(char::is_control), "{path:?}");
        assert!(Path::new(path).components().eq(path.split('/').map(|name| Component::Normal(name.as_ref()))));
        let (mut parent, mut names) = (0, path.split('/').peekable());
        while let Some(name) = names.next() {
            let new = (tree.len() + 1, name, names.peek().is_some());
            let key = (parent, name.trim_end_matches(['.', ' ']).to_lowercase());
            let (number, spelling, is_folder) = *tree.entry(key).or_insert(new);
            assert!(number == new.0 || (spelling == name && is_folder && new.2), "{path:?}");
            parent = number;
        }
    }
}
