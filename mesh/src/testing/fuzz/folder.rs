//! The listing of a folder, and its paths.

use alloc::{collections::BTreeMap, string::String};
use std::path::{Component, Path};

use crate::folder::{Entry, EntryKind, Listing};

/// Decodes a listing. It must have one encoding, safe paths, and a file for each byte after it.
pub fn folder_listing(data: &[u8]) {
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
    let entry = |path: &str| Entry { path: path.into(), kind: EntryKind::File, size: 1 };
    if let Ok(listing) = Listing::new(String::from_utf8_lossy(data).split('\n').take(64).map(entry).collect()) {
        assert_is_a_safe_tree(&listing);
        assert_eq!(Listing::decode(&listing.encode()), Ok(listing));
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
