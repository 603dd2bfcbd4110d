//! Folders as people have them: odd names, links, permissions, times and holes.

use std::{
    ffi::OsStr,
    fs::{self, File, Permissions},
    os::unix::{
        ffi::OsStrExt,
        fs::{FileExt, MetadataExt, PermissionsExt, symlink},
        net::UnixListener,
    },
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use septa_core::Seed;

use super::ends::{End, Folders, LOOPBACK, MIB, Stalled};
use crate::support::command;

const NAMES: [&[u8]; 20] = [
    b"a",
    b"A",
    b"a.txt",
    b"a-b",
    b"-rf",
    b" space ",
    b"dot.",
    b"12:30?",
    b"back\\slash",
    b"line\nbreak",
    b"\x1b[2J",
    b"aux.c",
    b"PROGRA~1",
    b"latin\xe9",
    "\u{e9}".as_bytes(),
    "e\u{301}".as_bytes(),
    b".septa-0123456789abcdef",
    b".git",
    b"data",
    &[b'x'; 255],
];

/// Fills `folder` with random entries. Without `is_odd`, it keeps the rules of a listing.
fn generate(folder: &Path, depth: usize, is_odd: bool, draw: &mut impl FnMut(usize) -> usize) {
    fs::create_dir(folder).unwrap();
    for number in 0..[0, 4, 12][draw(3)].max(if depth == 0 { 16 } else { 0 }) {
        let name = if is_odd {
            OsStr::from_bytes(NAMES[draw(NAMES.len())]).into()
        } else {
            PathBuf::from(format!("ü{number}"))
        };
        let path = folder.join(name);
        match draw(8) {
            _ if path.symlink_metadata().is_ok() => {}
            0 | 1 if depth < 3 => generate(&path, depth + 1, is_odd, draw),
            2 if is_odd => symlink(["a", "..", "/etc/passwd", "no\nwhere", "."][draw(5)], path).unwrap(),
            kind => {
                let file = File::create(&path).unwrap();
                let len = [0, 1, 5000, 300_000][draw(4)];
                let hole = if kind == 3 { 700_001 } else { 0 };
                file.write_all_at(&vec![1 + draw(255) as u8; len], hole * draw(2) as u64).unwrap();
                file.set_len(file.metadata().unwrap().len() + hole).unwrap();
                stamp(&path, [0o600, 0o644, 0o640, 0o444, 0o755, 0o500][draw(6)], draw);
            }
        }
    }
    stamp(folder, [0o755, 0o700, 0o555][draw(3)], draw);
}

fn stamp(path: &Path, mode: u32, draw: &mut impl FnMut(usize) -> usize) {
    let time = UNIX_EPOCH + Duration::new(draw(1 << 31) as u64, draw(1_000_000_000) as u32);
    File::open(path).unwrap().set_modified(time).unwrap();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

fn shell(script: &str, folder: &str) -> String {
    let output = Command::new("sh").args(["-c", script]).current_dir(folder).env("LC_ALL", "C").output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs a receiver with this umask.
fn receive(folders: &Folders, sender: &End, umask: &str) -> End {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("umask {umask} && exec \"$@\""), "sh", env!("CARGO_BIN_EXE_septa"), "recv"]);
    shell.args(sender.offered()).args(LOOPBACK);
    End::start(shell, &folders.0.file("to"))
}

fn send(folders: &Folders, args: &[&str]) -> End {
    End::start(command(&[&["send"], args, &LOOPBACK].concat()), &folders.0.file("from"))
}

#[test]
fn generated_trees_arrive_as_they_were() {
    for seed in 0..8 {
        let (folders, mut random) = (Folders::new("send-trees", 0), Seed::from_bytes([seed; 32]).public_stream());
        let mut draw = |below: usize| (random.next_u64() % below as u64) as usize;
        generate(folders.0.file("from/tree: 1").as_ref(), 0, seed % 4 != 0, &mut draw);
        let sender = folders.send("tree: 1");
        assert_eq!(receive(&folders, &sender, "022").succeeds()["path"], "tree: 1");
        sender.succeeds();
        let [from, to] = ["from", "to"].map(|side| {
            let script = "find 'tree: 1' -exec stat -c '%N %F %a %y' {} + | sort; \
                find 'tree: 1' -type f -size +600k -exec stat -c '%N %s %b' {} + | sort";
            shell(script, &folders.0.file(side))
        });
        assert_eq!(from, to, "seed {seed}");
        let script = "diff -r --no-dereference from/tree* to/tree* && chmod -R u+w . && ls -A to";
        assert_eq!(shell(script, &folders.0.file("")), "tree: 1\n");
    }
}

#[test]
fn a_single_file_keeps_its_time_and_holes_and_no_permission_that_the_umask_or_a_setuid_bit_would_add() {
    let folders = Folders::new("send-single", 0);
    let (from, to) = (folders.0.file("from/image"), folders.0.file("to/image"));
    File::create(&from).unwrap().write_all_at(b"boot", 40 * MIB + 7).unwrap();
    stamp(from.as_ref(), 0o4757, &mut |_| 999_999_999);
    let saved = receive(&folders, &folders.send("image"), "027").succeeds();
    let (source, copy) = (fs::metadata(&from).unwrap(), fs::metadata(&to).unwrap());
    assert_eq!((copy.mode() & 0o7777, copy.modified().unwrap()), (0o750, source.modified().unwrap()));
    assert!(copy.blocks() <= source.blocks() && fs::read(from).unwrap() == fs::read(to).unwrap());
    assert_eq!(saved["resumed_bytes"], 0);
}

#[test]
fn a_path_can_be_longer_than_a_system_call_takes() {
    let folders = Folders::new("send-deep", 5);
    let descend = "for _ in $(seq 45); do mkdir -p $name && cd -P $name || exit; done";
    let script = format!("name=é$(printf %0200d 0); cd trip; {descend}; echo s >key; chmod 600 key; ln -s key link");
    shell(&script, &folders.0.file("from"));
    receive(&folders, &folders.send("trip"), "022").succeeds();
    let list = |side| shell("find trip -printf '%p %y %m %s %l %T@\\n' | sort", &folders.0.file(side));
    assert!(list("from") == list("to") && list("to").contains("key f 600 2"));
}

#[test]
fn two_receivers_can_save_into_one_folder() {
    let folders = Folders::new("send-twice", 16 * MIB);
    let stalled = Stalled::new(&folders, &[]);
    // Otherwise it could reach the sender on another path and finish first, which ends the offer.
    stalled.receiver.process.signal("STOP");
    folders.recv(&[&stalled.code, &stalled.address]).fails_with("in use");
    let second = folders.recv(&[&stalled.code, &stalled.address, "--out", "copy"]);
    assert_eq!(second.until(|line| line["event"] == "unfinished" || line["ok"].is_boolean())["ok"], true);
    stalled.receiver.process.signal("CONT");
    stalled.link.send(()).unwrap();
    stalled.receiver.succeeds();
    assert_eq!(shell("diff -r trip copy && ls -A", &folders.0.file("to")), "copy\ntrip\n");
}

#[test]
fn several_paths_arrive_side_by_side_without_what_is_excluded() {
    let folders = Folders::new("send-several", 5);
    let script = "mkdir other && echo 2 >other/film && echo x >trip/a.log && echo y >b.log && ln -s gone link";
    shell(script, &folders.0.file("from"));
    let _socket = UnixListener::bind(folders.0.file("from/trip/socket")).unwrap();
    let paths = ["trip", "trip/film", "other/film", "./trip", "b.log", "link"];
    let sender =
        send(&folders, &[&paths[..], &["--exclude", "*.log", "--exclude", "trip/día 1", "--exclude=typo"]].concat());
    let [code, address] = &sender.offered();

    fs::write(folders.0.file("to/film"), "mine").unwrap();
    folders.recv(&[code, address]).fails_with("\"film\" exists already");
    assert!(sender.event("gave up")["text"].as_str().unwrap().contains("of that name already"));
    fs::remove_file(folders.0.file("to/film")).unwrap();

    let receiver = folders.recv(&[code, address]);
    assert!(receiver.event("differs")["text"].as_str().unwrap().contains("trip/socket\" is left out"));
    receiver.succeeds();
    let found = shell("find . -mindepth 1 | sort; cat 'film (2)'; readlink link", &folders.0.file("to"));
    assert_eq!(found, "./film\n./film (2)\n./link\n./trip\n./trip/.hidden\n./trip/empty\n./trip/film\n2\ngone\n");
    let warnings = sender.succeeds_with_warnings();
    for part in ["\"other/film\" is sent as \"film (2)\"", "\"typo\" matches nothing", "\"trip/socket\" is left out"] {
        assert!(warnings.contains(part), "{warnings}");
    }
    assert_eq!(warnings.lines().count(), 3, "{warnings}");
}

#[test]
fn paths_of_which_none_can_be_sent_are_refused() {
    let folders = Folders::new("send-only-pipes", 5);
    shell("mkfifo one two", &folders.0.file("from"));
    let sender = send(&folders, &["one", "two"]);
    assert_eq!(sender.until(|_| true)["ok"], false);
}

#[test]
fn a_hidden_name_among_several_needs_a_new_folder() {
    let folders = Folders::new("send-several-hidden", 5);
    let sender = send(&folders, &["trip/film", "trip/.hidden"]);
    let [code, address] = &sender.offered();
    folders.recv(&[code, address]).fails_with("name a new folder with --out");
    assert!(sender.event("gave up")["text"].as_str().unwrap().contains("hidden name"));
    folders.recv(&[code, address, "--out", "new"]).succeeds();
    assert_eq!(shell("find . -mindepth 1 | sort", &folders.0.file("to")), "./new\n./new/.hidden\n./new/film\n");
}

#[test]
fn a_changed_folder_resumes_by_file_and_each_hidden_folder_is_mentioned() {
    let folders = Folders::new("send-by-file", 40 * MIB);
    // Pieces come in random order, and a moved piece needs two that were neighbours. Any 88 of 161 have 14 such pairs.
    // Up to 16 MiB more can be under way in pieces that are not complete.
    let stalled = Stalled::between(22 * MIB, 39 * MIB, &folders, &[]);
    stalled.receiver.process.signal("INT");
    let hidden = stalled.receiver.event("unfinished")["path"].as_str().unwrap().to_owned();
    stalled.receiver.fails_with("interrupted");
    drop((stalled.sender, stalled.link));

    let sender = folders.send("trip/día 1");
    let [code, address] = &sender.offered();
    let other = folders.recv(&[code, address]);
    assert_eq!(other.event("unfinished")["path"], hidden);
    other.succeeds();

    // The new file and the link come first, and so move all later bytes.
    shell("echo view >from/trip/.DS_Store && ln -s film from/trip/a && rm -r 'to/día 1'", &folders.0.file(""));
    let sender = folders.send("trip");
    let [code, address] = &sender.offered();
    assert!(folders.recv(&[code, address]).succeeds()["resumed_bytes"].as_u64() > Some(MIB));
    folders.assert_equal();
}

#[test]
fn pipes_work_at_both_ends_and_the_code_can_be_typed() {
    let folders = Folders::new("send-pipes", MIB);
    let (septa, temporary) = (format!("'{}'", env!("CARGO_BIN_EXE_septa")), folders.0.file("temporary"));
    fs::create_dir(&temporary).unwrap();
    let run = |script: String, side: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).env("TMPDIR", &temporary);
        End::start(shell, &folders.0.file(side))
    };
    let options = format!("{} --json", LOOPBACK.join(" "));
    for (send, out) in [(format!("tar c . | {septa} send -"), "-"), (format!("{septa} send trip"), "/dev/stdout")] {
        let sender = run(format!("{send} {options}"), "from");
        let [code, address] = sender.offered();
        let receive = format!("echo 'echo {code} | septa recv' | {septa} recv {address} --out {out} {options} 2>&3");
        // The sender must not report success for bytes that the receiver could not pass on.
        run(format!("exec 3>&1; {receive} >/dev/full"), "to").until(|line| line["ok"] == false);
        assert!(sender.event("gave up")["text"].as_str().unwrap().contains("cannot write"));
        run(format!("exec 3>&1; {receive} | tar x"), "to").succeeds();
        sender.succeeds();
        folders.assert_equal();
        assert_eq!(shell("rm -r to/trip; ls -A temporary", &folders.0.file("")), "");
    }
}
