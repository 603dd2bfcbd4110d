use alloc::{format, string::String, vec, vec::Vec};
use core::assert_matches;

use proptest::prelude::*;

use super::*;
use crate::{hash::MAX_SIZE, testing::fuzz};

fn file(path: impl Into<String>, size: u64) -> Entry {
    Entry { path: path.into(), kind: EntryKind::File, size }
}

fn listing<P: Into<String>>(paths: impl IntoIterator<Item = P>) -> Result<Listing, ListingError> {
    Listing::new(paths.into_iter().map(|path| file(path, 0)).collect())
}

/// Ids depend on these bytes.
const SAMPLE: &[u8] =
    b"\x01\0\0\0\x2b\0\0\0\0\0\0\0\0\x05\0\x01a\x01\0\0\0\0\0\0\x01\0\0\x03b/c\x02\0\0\0\0\0\0\0\0\0\x01d";

#[test]
fn a_listing_has_one_encoding() {
    let empty = Entry { kind: EntryKind::EmptyFolder, ..file("d", 0) };
    let executable = Entry { kind: EntryKind::Executable, ..file("b/c", 256) };
    let listing = Listing::new(vec![empty, executable, file("a", 5)]).unwrap();
    assert_eq!((&listing.encode()[..], listing.files(), listing.layout().size()), (SAMPLE, 2, 43 + 261));
    assert_eq!(Listing::decode(SAMPLE), Ok(listing));
    for at in 0..SAMPLE.len() {
        assert_eq!(Listing::decode(&SAMPLE[..at]), Err(ListingError::Malformed));
        (0..=255).for_each(|byte| fuzz::folder_listing(&[&SAMPLE[..at], &[byte], &SAMPLE[at + 1..]].concat()));
    }
}

#[test]
fn dangerous_paths_are_refused_and_ordinary_ones_are_not() {
    let escaping = ["", "/etc/passwd", "..", "a/../../b", "./a", "a//b", "a/", "..\\a", "C:a", "a:stream"];
    let deceiving = ["a\0", "a\n", "\x1b[2J", "\u{9b}", "a\u{202e}gpj.exe"];
    let reserved = ["NUL", "a/con.tar.gz", "aux .c", "Com1", "lpt²", "CONIN$", "a.", "a /b", ".. ", "a?"];
    for path in [&escaping[..], &deceiving, &reserved].concat() {
        assert_matches!(listing([path]), Err(ListingError::Path(..)), "{path:?}");
    }
    listing([".git/HEAD", "..a", "a b/ü.txt", "写真/1.jpg", "console", "com10", "com", "x.nul", "-rf", "~"]).unwrap();
}

#[test]
fn a_name_has_one_spelling_and_one_type() {
    for [a, b] in [["a", "a"], ["a", "A"], ["a/x", "A/y"], ["a", "a/b"], ["A", "a/b"], ["ς", "σ"], ["k", "\u{212a}"]]
    {
        assert_matches!(listing([a, "a.b", "B", b]), Err(ListingError::Collision(..)), "{a} {b}");
    }
    listing(["a/x", "b/X", "a.b", "ab"]).unwrap();
}

#[test]
fn limits_hold_at_and_past_their_bounds() {
    for past in [0, 1] {
        let (too_long, too_many) =
            ((past == 1).then_some(PathError::TooLong), (past == 1).then_some(ListingError::TooMany));
        assert_eq!(check_path(&"a".repeat(MAX_NAME_LEN + past)).err(), too_long);
        assert_eq!(check_path(&("a/".repeat(MAX_PATH_LEN / 2 - 1) + &"a".repeat(2 + past))).err(), too_long);
        assert_eq!(listing((0..MAX_FILES + past).map(|n| format!("{n}"))).err(), too_many);
        let deep = (0..MAX_FOLDERS / 100).map(|n| format!("{n}{}", "/a".repeat(100)));
        assert_eq!(listing(deep.chain((0..past).map(|_| "b/c".into()))).err(), too_many);
        assert_eq!(Listing::peek_len(&[1, 1, 0, 0, past as u8]).err(), too_many);
        assert_eq!(Listing::new(vec![file("a", MAX_SIZE - 17 + past as u64)]).is_err(), past == 1);
    }
    assert_eq!(listing((0..65_536).map(|n| format!("{n:0245}"))).err(), Some(ListingError::TooMany));
    assert_eq!(Listing::new(vec![file("a", u64::MAX), file("b", 1)]), Err(ListingError::TooLarge));
}

proptest! {
    #[test]
    fn spans_map_each_byte_to_its_file(sizes in prop::collection::vec(0..6u64, 0..9), back in 0..40u64, len in 0..40u64) {
        let listing = Listing::new(sizes.iter().zip('a'..).map(|(&size, name)| file(name, size)).collect()).unwrap();
        let start = listing.layout().size().saturating_sub(back);
        let range = start..start + len;
        let bytes = listing.entries().iter().flat_map(|entry| (0..entry.size).map(move |at| (entry, at)));
        let numbered = (listing.encode().len() as u64..).zip(bytes);
        let expected: Vec<_> = numbered.filter_map(|(at, byte)| range.contains(&at).then_some(byte)).collect();
        let found = listing.spans(range).flat_map(|span| (span.offset..).take(span.len).map(move |at| (span.entry, at)));
        prop_assert_eq!(found.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn accepted_paths_form_a_tree(paths in "[aA.b]{1,2}([/\n][aAb]{1,2}){0,6}") {
        fuzz::folder_paths(paths.as_bytes());
    }
}

fn item(path: &str, kind: ItemKind) -> Item {
    Item { path: path.into(), kind, mode: 0o644, modified: (-2, 3) }
}

const FIVE: ItemKind = ItemKind::File { size: 5, holes: 1 };

#[test]
fn a_manifest_has_one_encoding() {
    let items = vec![item("", ItemKind::Folder), item("a", FIVE), item("b", ItemKind::Link("..".into()))];
    let manifest = Manifest::new("top".into(), items).unwrap();
    let attributes = b"\x01\xa4\xff\xff\xff\xff\xff\xff\xff\xfe\0\0\0\x03";
    let parts =
        [&b"\x01\0\x03top\0\0"[..], b"\x01\0\x01a", b"\0\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x01\0\x01b", b"\x02\0\x02.."];
    let sample = parts.join(&attributes[..]);
    assert_eq!((manifest.encode(), Manifest::decode(&sample)), (sample.clone(), Ok(manifest)));
    for at in 0..sample.len() {
        (0..=255).for_each(|byte| fuzz::folder_listing(&[&sample[..at], &[byte], &sample[at + 1..]].concat()));
    }
    assert_eq!(Manifest::decode(b"\x02"), Err(ListingError::Version(2)));
}

#[test]
fn a_manifest_has_a_listing_if_that_loses_no_entry() {
    let listing = |last: Item| {
        let folder = |path| item(path, ItemKind::Folder);
        Manifest::new("top".into(), vec![folder(""), folder("a"), item("a.b", FIVE), item("a/b", FIVE), last])?
            .listing()
    };
    let empty = Entry { kind: EntryKind::EmptyFolder, ..file("z", 0) };
    assert_eq!(listing(item("z", ItemKind::Folder)), Listing::new(vec![file("a.b", 5), file("a/b", 5), empty]));
    for last in [item("z", ItemKind::Special), item("z", ItemKind::Link("a".into())), item("z:", FIVE)] {
        assert!(listing(last).is_err());
    }
}

#[test]
fn a_manifest_is_bounded() {
    let with = |last: Item| Manifest::new("top".into(), vec![item("", ItemKind::Folder), last]).map(drop);
    let file = |size, holes| item("a", ItemKind::File { size, holes });
    assert_eq!([with(file(MAX_SIZE, 0)), with(file(MAX_SIZE + 1, 0))], [Ok(()), Err(ListingError::TooLarge)]);
    assert_eq!(with(item(&"x".repeat(1024), FIVE)), Ok(()));
    for wrong in [item(&"x".repeat(1025), FIVE), file(1, 2), Item { mode: 0o4755, ..file(1, 0) }, item("a\0", FIVE)] {
        assert_eq!(with(wrong), Err(ListingError::Malformed));
    }
    let flood = [&b"\x01\0\0"[..], &b"\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01".repeat(Manifest::MAX_ITEMS + 1)].concat();
    assert_eq!(Manifest::decode(&flood), Err(ListingError::TooLarge));
}
