//! Books of earlier releases, books that people have edited, and what is kept of damaged ones.

use super::*;

/// As commit 83cbcfa has written it.
const FIRST: &str = include_str!("../../../tests/data/book-1.json");

fn recovered(path: &Path, content: &[u8]) -> Recovered {
    fs::write(path, content).unwrap();
    FileStorage::open(path).unwrap().recover().unwrap()
}

fn second() -> String {
    let (_directory, path) = directory();
    FileStorage::open(&path).unwrap().store(&snapshot(3)).unwrap();
    fs::read_to_string(path).unwrap()
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn a_book_of_either_version_is_read_whole_in_every_form_that_editors_save() {
    let (_directory, path) = directory();
    for text in [FIRST, &second()] {
        let (crlf, spaces) = (text.replace('\n', "\r\n"), text.replace('\n', "  \n"));
        let marked = format!("\u{feff}{crlf}");
        for (name, content) in [
            ("as written", text.into()),
            ("CRLF", crlf.into_bytes()),
            ("trailing spaces", spaces.into_bytes()),
            ("without its last line end", text.trim_end().into()),
            ("byte-order mark", marked.clone().into_bytes()),
            ("UTF-16 LE", utf16(&marked, u16::to_le_bytes)),
            ("UTF-16 BE", utf16(&marked, u16::to_be_bytes)),
        ] {
            let found = recovered(&path, &content);
            assert_eq!((found.snapshot, found.damage), (snapshot(3), None), "{name}");
            // What follows is stored so that all of it can be read again.
            let storage = FileStorage::open(&path).unwrap();
            assert_eq!(storage.load(), Ok(Loaded::Snapshot(Box::new(snapshot(3)))), "{name}");
            if storage.store_changes(&Default::default()).unwrap() == Update::SnapshotNeeded {
                storage.store(&snapshot(3)).unwrap();
            }
            assert_eq!(storage.recover().unwrap().damage, None, "{name}");
        }
    }
}

#[test]
fn a_book_in_utf16_without_a_mark_is_set_aside_with_that_cause() {
    let (_directory, path) = directory();
    for text in [FIRST, &second()] {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let why = recovered(&path, &utf16(text, order)).damage.unwrap().why;
            assert_eq!(why, "the file is in UTF-16 without a byte-order mark: save the file as UTF-8");
        }
    }
}

#[test]
fn a_typing_error_costs_one_entry_and_is_told_with_its_line() {
    let (directory, path) = directory();
    let known = |found: &Recovered| (found.snapshot.peers.len(), found.snapshot.bans.len());
    // The second of three peers, and the first of two bans.
    let second = second();
    for (text, wrong, right, expected, lines) in [
        (FIRST, "\"192.0.2.1/tcp", "/ip4/192.0.2.1/tcp", (2, 2), 21..=37),
        (FIRST, "\"intent\" \"persistent\"", "\"intent\": \"persistent\"", (0, 2), 4..=56),
        (FIRST, "\"reason\": \"score\"\n", "\"reason\": \"score\",\n", (3, 0), 57..=82),
        (&*second, "/ip4/192.0.2.1.5/", "/ip4/192.0.2.1/", (2, 2), 3..=3),
        (&*second, "\"for_ever", "\"for_ever\"", (3, 1), 5..=5),
    ] {
        let edited = text.replace(right, wrong);
        assert_ne!(text, edited, "{right}");
        let found = recovered(&path, edited.as_bytes());
        assert_eq!(known(&found), expected, "{wrong}");
        let damage = found.damage.unwrap();
        assert_eq!(fs::read_to_string(&damage.set_aside).unwrap(), edited);
        for unread in &damage.unread {
            assert!(lines.contains(&unread.first) && lines.contains(&unread.last), "{wrong}: {unread}");
            assert!(damage.why.contains(&unread.to_string()));
        }
        assert!(!damage.unread.is_empty());
        // The book stays where it is, and a second look makes no second copy.
        assert_eq!(recovered(&path, edited.as_bytes()).damage.unwrap().set_aside, damage.set_aside);
        fs::remove_file(damage.set_aside).unwrap();
        assert_eq!(names(&directory), ["node.json", "node.json.lock"]);
    }
}

#[test]
fn nothing_is_lost_with_a_comma_or_a_bracket() {
    let (_directory, path) = directory();
    for edited in
        [FIRST.replace("\n    },\n", "\n    }\n"), FIRST.replace("\n  ],\n", "\n"), FIRST.replace("\n}\n", "\n")]
    {
        assert_ne!(edited, FIRST);
        let found = recovered(&path, edited.as_bytes());
        assert_eq!((found.snapshot, found.damage), (snapshot(3), None));
    }
}

#[test]
fn a_ban_that_a_person_has_written_down_ends_when_it_says() {
    let (_directory, path) = directory();
    let ban = |saved: i64| {
        format!(
            "{{\"subject\":{{\"prefix\":\"203.0.113.0/24\"}},\"reason\":\"manual\",\"offences\":0,\"saved\":{saved},\
             \"phase\":{{\"running\":{{\"rest\":{{\"secs\":600,\"nanos\":0}}}}}}}}\n"
        )
    };
    let saved = WALL.as_secs() + 1000;
    let found = recovered(&path, (second() + &ban(saved)).as_bytes());
    assert_eq!((found.snapshot.bans.len(), found.damage), (3, None));
    let written = found.snapshot.bans.iter().find(|record| record.saved == WallTime::from_secs(saved)).unwrap();
    assert_eq!(written.phase, BanPhase::Running { rest: Duration::from_secs(600) });
    // Changes would age it with the others.
    let storage = FileStorage::open(&path).unwrap();
    storage.recover().unwrap();
    assert_eq!(storage.store_changes(&Default::default()), Ok(Update::SnapshotNeeded));
}

#[test]
fn bytes_that_are_no_text_cost_one_entry() {
    let (_directory, path) = directory();
    let mut bytes = second().into_bytes();
    let place = bytes.windows(4).position(|part| part == b"note").unwrap();
    bytes[place] = 0xe9;
    let found = recovered(&path, &bytes);
    assert_eq!(found.snapshot.peers, snapshot(3).peers[1..]);
    assert_eq!(found.damage.unwrap().why, "line 2: it is not UTF-8 text: save the file as UTF-8");
}

#[test]
fn a_typing_error_in_the_only_entry_is_told_with_its_line_and_a_short_quotation() {
    let (_directory, path) = directory();
    FileStorage::open(&path).unwrap().store(&Snapshot { bans: Vec::new(), ..snapshot(1) }).unwrap();
    let text = fs::read_to_string(&path).unwrap();
    for (wrong, why) in [
        (&b"persistant"[..], "line 2: unknown variant `persistant`"),
        (b"caf\xe9", "line 2 is not UTF-8"),
        (&[b'a'; 1000], "aaa...aaa"),
    ] {
        let (before, after) = text.split_once("persistent").unwrap();
        let found = recovered(&path, &[before.as_bytes(), wrong, after.as_bytes()].concat()).damage.unwrap().why;
        assert!(found.contains(why) && found.len() < 220, "{found}");
    }
}

#[test]
fn an_entry_in_the_line_of_the_version_is_read() {
    let (_directory, path) = directory();
    assert_eq!(recovered(&path, second().replacen('\n', " ", 1).as_bytes()).snapshot, snapshot(3));
}
