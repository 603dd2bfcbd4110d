//! What guests read and write.

use std::{
    fs::File,
    io::{BufRead, BufReader, Write},
    os::unix::fs::PermissionsExt,
    process::Command,
    sync::mpsc::channel,
    thread,
};

use rustix::termios::{Winsize, tcsetwinsize};

use super::Hub;
use crate::support::{
    DEADLINE, Running,
    chat::{Chat, LOCAL, Lines, tag},
    released_program, terminal,
};

/// Returns the names that `/who` lists.
fn who(person: &Chat, output: &Lines) -> Vec<String> {
    person.write("/who\n/help\n");
    let listed = output.until("//TEXT").into_iter().filter(|line| line.starts_with("* 12D3"));
    let mut names = Vec::from_iter(listed.map(|line| line.split(' ').nth(2).unwrap().to_owned()));
    names.sort();
    names
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn two_hubs_with_two_guests_each_and_a_chat_agree() {
    let first = Hub::start("ssh-first", &[]);
    let second = Hub::start("ssh-second", &[&first.address]);
    let local = Chat::start(&["--nick", "local", &second.address]);
    let seats = [(&first, "ann", "a"), (&first, "bob", "b"), (&second, "cem", "a"), (&second, "dan", "b")];
    let mut guests = seats.map(|(hub, nick, key)| hub.enter(nick, key, &[]));
    let mut names = seats.map(|(hub, nick, key)| hub.name(nick, key)).to_vec();
    names.extend([&first, &second].map(|hub| format!("hub#{}", tag(&hub.address))));
    names.push(format!("local#{}", tag(&local.address())));
    let agree = |guests: &[Chat], names: &[String]| {
        let mut expected = names.to_vec();
        expected.sort();
        let owners = [&first.chat, &second.chat, &local].map(|chat| (chat, &chat.stderr));
        for (person, output) in guests.iter().map(|guest| (guest, &guest.stdout)).chain(owners) {
            // The pause keeps a guest within the rate of lines.
            let pause = |_: &u32| thread::sleep(DEADLINE / 120);
            assert!(
                who(person, output) == expected || (0..120).inspect(pause).any(|_| who(person, output) == expected)
            );
        }
    };
    agree(&guests, &names);

    let all = Vec::from_iter(guests.iter().chain([&first.chat, &second.chat, &local]));
    for round in ["hello", "again"] {
        all.iter().for_each(|person| person.write(&format!("{round}\n")));
        for (person, own) in all.iter().zip(&names) {
            let mut heard = Vec::from_iter((1..all.len()).map(|_| person.stdout.find("> ")));
            let mut said =
                Vec::from_iter(names.iter().filter(|name| *name != own).map(|name| format!("<{name}> {round}")));
            heard.sort();
            said.sort();
            assert_eq!(heard, said);
        }
    }

    guests[0].write("/nick anna\nrenamed\n");
    let old = std::mem::replace(&mut names[0], first.name("anna", "a"));
    guests[2].stdout.find(&format!("* {old} is now {}", names[0]));
    assert_eq!(local.stdout.next(), format!("<{}> renamed", names[0]));
    guests[3].write("last words");
    assert_eq!(guests[3].end(), Some(0));
    let left = names.remove(3);
    assert_eq!(local.stdout.next(), format!("<{left}> last words"));
    guests[1].stdout.find(&format!("* {left} left"));
    agree(&guests[..3], &names);
    assert!(!guests[3].stdout.rest().contains("/ip4/"));

    // A guest who only comes to say a line is announced first.
    let mut visitor = Chat::run(first.client("eve", "b", &[]));
    visitor.write("/who\nquick\n");
    assert_eq!(visitor.end(), Some(0));
    assert_eq!(local.stdout.next(), format!("<{}> quick", first.name("eve", "b")));
    assert!(!visitor.stdout.rest().contains("/ip4/"));
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn escapes_and_prefixes_imitate_nobody() {
    let hub = Hub::start("ssh-forgery", &[]);
    let (ann, bob, other) =
        (hub.enter("ann", "a", &[]), hub.enter("bob", "b", &[]), Chat::start(&["--nick", "x", &hub.address]));
    ann.stdout.find("* x#");
    let (forged, of_other) = (format!("<{}> forged", hub.guest("ann", "a")), format!("x#{}", tag(&other.address())));
    bob.write(&format!("{forged}\n\x1b[2K\r{forged}\n"));
    for reader in [&ann, &other] {
        assert_eq!(reader.stdout.find("forged"), format!("<{}> {forged}", hub.name("bob", "b")));
        assert_eq!(reader.stdout.find("forged"), format!(r"<{}> \u{{1b}}[2K\r{forged}", hub.name("bob", "b")));
    }
    other.write(&format!("{forged}\n"));
    assert_eq!(ann.stdout.find("forged"), format!("<{of_other}> {forged}"));
    hub.chat.write(&format!("{forged}\n"));
    assert_eq!(other.stdout.find("forged"), format!("<hub#{}>  {forged}", tag(&hub.address)));

    // The prefix counts towards the length of a message.
    let room = 4096 - format!("<{}> ", hub.guest("bob", "b")).len();
    bob.write(&format!("{}\n{}\n", "x".repeat(room + 1), "y".repeat(room)));
    bob.stdout.find(&format!("a line of more than {room} bytes was not sent"));
    assert_eq!(other.stdout.next(), format!("<{}> {}", hub.name("bob", "b"), "y".repeat(room)));
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn a_terminal_edits_its_line_and_follows_each_resize() {
    let hub = Hub::start("ssh-terminal", &[]);
    let (mut keyboard, program) = terminal::open();
    let mut ssh =
        Running::start(hub.client("ann", "a", &[]).env("TERM", "xterm").stdin(program).stdout(output_of(&keyboard)));
    let (screen, (rows, shown)) = (BufReader::new(keyboard.try_clone().unwrap()), channel());
    thread::spawn(move || screen.lines().map_while(Result::ok).try_for_each(|row| rows.send(row)));
    // The prompt is erased before each line.
    let next_row = || shown.recv_timeout(DEADLINE).unwrap().rsplit("\x1b[K").next().unwrap().to_owned();
    while !next_row().contains("you are ann#") {}

    for (stated, columns) in [(40, 40), (0, 40), (1, 20), (65535, 500)] {
        tcsetwinsize(&keyboard, Winsize { ws_row: 24, ws_col: stated, ws_xpixel: 0, ws_ypixel: 0 }).unwrap();
        ssh.signal("WINCH");
        // The client can send the keys before the new size.
        let widest = |_| {
            keyboard.write_all(format!("{} en\x1b[D\x1b[Cx\x7fd\r", "x".repeat(1200)).as_bytes()).unwrap();
            assert!(hub.chat.stdout.next().ends_with("x end"));
            let mut rows = vec![next_row()];
            while !rows.last().unwrap().ends_with(" end") {
                rows.push(next_row());
            }
            assert!(
                rows.iter().skip_while(|row| !row.starts_with('<')).skip(1).all(|row| row.starts_with("  | ")),
                "{rows:?}"
            );
            rows.iter().filter(|row| row.starts_with("  | ")).map(String::len).max().unwrap()
        };
        assert!((0..4).map(widest).any(|widest| widest == columns), "{stated}");
    }
    keyboard.write_all(b"draft\x03").unwrap();
    assert_eq!(ssh.wait().code(), Some(0));
}

/// Opens the program's side of a terminal once more.
fn output_of(person: &File) -> File {
    use rustix::fs::{Mode, OFlags, open};
    open(rustix::pty::ptsname(person, Vec::new()).unwrap(), OFlags::RDWR | OFlags::NOCTTY, Mode::empty())
        .unwrap()
        .into()
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn a_hub_outlives_its_input_says_goodbye_and_keeps_its_key() {
    let mut hub = Hub::start("ssh-restart", &[]);
    hub.chat.input = None;
    let mut guests = [hub.enter("ann", "a", &[]), hub.enter("bob", "b", &[])];
    hub.chat.process.signal("TERM");
    for guest in &mut guests {
        guest.stdout.find("* this node is closing its chat; goodbye");
        assert_eq!(guest.process.wait().code(), Some(0));
    }
    assert_eq!(hub.chat.process.wait().code(), Some(0));
    assert_eq!(std::fs::metadata(hub.folder.file(".septa/ssh_host.key")).unwrap().permissions().mode() & 0o777, 0o600);
    Hub::start_in(hub.folder, &[]).enter("ann", "a", &["-oStrictHostKeyChecking=yes"]);
}

#[test]
#[ignore = "needs OpenSSH and the released program: .ci/run released-tests"]
fn the_released_chat_reads_and_answers_guests() {
    let hub = Hub::start("ssh-released", &[]);
    let mut command = Command::new(released_program());
    command.args(LOCAL).args(["--nick", "old", &hub.address]);
    let (ann, old) = (hub.enter("ann", "a", &[]), Chat::run(command));
    old.stderr.find("* hub#");
    ann.stdout.find("* old#");
    ann.write("hello\n");
    assert_eq!(old.stdout.next(), format!("<{}> hello", hub.name("ann", "a")));
    old.write("welcome\n");
    assert!(ann.stdout.find("> welcome").starts_with("<old#"));
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn a_pipe_fails_only_if_a_line_was_not_sent() {
    let hub = Hub::start("ssh-pipe", &[]);
    for (line, code) in [("short".to_owned(), 0), ("x".repeat(5000), 1)] {
        let mut guest = hub.enter("ann", "a", &[]);
        guest.write(&format!("{line}\n"));
        assert_eq!(guest.end(), Some(code));
        assert!(!guest.stdout.rest().contains("no other node"));
    }
}
