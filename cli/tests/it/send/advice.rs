//! Warnings, and the commands that `send` and `recv` recommend, run by a shell as they are printed.

use std::{
    fs,
    io::{BufRead, BufReader},
    os::unix::fs::MetadataExt,
    process::Command,
};

use super::ends::{End, Folders, LOOPBACK};
use crate::support::{PROGRAM, Reader, Running, chat::Chat, command, command_of, node::refused, stderr, terminal};

/// Returns a shell in which `septa` stays on loopback, and obeys permissions even for root.
fn shell(folders: &Folders, side: &str, line: &str) -> Command {
    let is_root = fs::metadata(folders.0.file("")).unwrap().uid() == 0;
    let wrapper = if is_root { "setpriv --bounding-set=-dac_override,-dac_read_search" } else { "" };
    let script = format!("septa() {{ exec {wrapper} \"$0\" \"$@\" {}; }}; {line}", LOOPBACK.join(" "));
    let mut shell = command_of("sh", &["-ec", &script, PROGRAM]);
    shell.current_dir(folders.0.file(side));
    shell
}

#[track_caller]
fn paste(folders: &Folders, side: &str, line: &str) {
    let output = refused(&mut shell(folders, side, line));
    assert!(output.status.success(), "{line}: {output:?}");
}

/// Runs a line that must fail, and returns its error from the last `start` on.
#[track_caller]
fn advice(folders: &Folders, side: &str, line: &str, start: &str) -> String {
    let output = refused(&mut shell(folders, side, line));
    let error = stderr(&output);
    assert!(!output.status.success(), "{line}: {error}");
    error[error.rfind(start).expect(&error)..].trim_end().to_owned()
}

/// Starts a sender, and returns it with the command that it prints.
fn offer(folders: &Folders, line: &str) -> (Chat, String) {
    let sender = Chat::run(shell(folders, "from", line));
    let command = sender.stdout.find("septa recv ");
    (sender, command)
}

#[test]
fn what_cannot_be_read_is_left_out_as_advised() {
    let folders = Folders::new("send-unreadable", 5);
    paste(&folders, "from", "cd trip; mkdir \"it's [1]\"; chmod 0 \"it's [1]\"; touch \"it's 1\"");
    let option = advice(&folders, "from", "septa send trip", "--exclude");
    let (sender, command) = offer(&folders, &format!("septa send trip {option}"));
    paste(&folders, "to", &command);
    assert_eq!(sender.stderr.rest(), "");
    assert_eq!(advice(&folders, "from", "septa send trip/it*]", "check"), "check its permissions");
    paste(&folders, "from", "rmdir trip/it*]");
    folders.assert_equal();
}

#[test]
fn a_receiver_that_finds_no_sender_or_has_a_device_succeeds_as_advised() {
    let folders = Folders::new("send-advice", 5);
    let (_sender, printed) = offer(&folders, "septa send trip/film");
    let (without_address, address) = printed.rsplit_once(' ').unwrap();
    let command = advice(&folders, "to", without_address, "echo ").replace("HOST:PORT", address);
    let option = advice(&folders, "to", &format!("{command} --out /dev/null"), "--out");
    paste(&folders, "to", &format!("{command} {option}"));
}

#[test]
fn a_terminal_gets_the_bytes_as_advised() {
    let folders = Folders::new("send-terminal", 0);
    let (_sender, command) = offer(&folders, "echo rain >notes; septa send notes");
    let (screen, terminal) = terminal::open();
    let (errors, to_errors) = Reader::new();
    let mut first =
        Running::start(shell(&folders, "to", &format!("{command} --out -")).stdout(terminal).stderr(to_errors));
    assert_eq!(first.wait().code(), Some(2));
    drop(screen);

    let addition = errors.rest().rsplit_once("; add ").unwrap().1.to_owned();
    let (screen, terminal) = terminal::open();
    let mut second = shell(&folders, "to", &format!("exec 2>/dev/null; {command} --out - {addition}"));
    let _second = Running::start(second.stdout(terminal));
    drop(second);
    assert_eq!(BufReader::new(screen).lines().next().unwrap().unwrap(), "rain");
}

#[test]
fn an_empty_pipe_is_sent_with_a_warning_and_needs_a_temporary_folder() {
    let folders = Folders::new("send-empty-pipe", 0);
    advice(&folders, "from", "export TMPDIR=lost; septa send - </dev/null", "set TMPDIR");
    let (mut sender, command) = offer(&folders, "export TMPDIR=.; septa send - </dev/null");
    sender.stderr.find("warning: standard input was empty");
    paste(&folders, "to", &command);
    assert!(sender.process.wait().success() && fs::read(folders.0.file("to/stdin")).unwrap().is_empty());
}

#[test]
fn patterns_that_are_malformed_or_leave_nothing_are_refused_before_a_code_is_printed() {
    let folders = Folders::new("send-all-excluded", 5);
    let send = |pattern| command(&[&["send", "trip", "--exclude", pattern][..], &LOOPBACK].concat());
    let everything = "--exclude leaves out everything";
    for (pattern, why) in [("*", everything), ("trip/**", everything), ("*.{pem,key", "has a { without a }")] {
        let sender = End::start(send(pattern), &folders.0.file("from"));
        let error = sender.until(|_| true)["error"].to_string();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn the_secrets_in_a_folder_are_named_before_a_receiver_connects() {
    let folders = Folders::new("send-secrets", 5);
    paste(&folders, "from", "cd trip; echo TOKEN=abc | tee .env >old.env; ln -s .env link.env; mkfifo pipe.env");
    let (sender, _) = offer(&folders, "septa send trip --exclude old.env");
    let warning = sender.stderr.find("look like keys or passwords");
    assert!(warning.contains("trip/.env; ") && warning.matches(".env").count() == 1, "{warning}");
}
