//! The commands and options that a chat recommends, run as they are printed.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    process::Command,
};

use super::{Hub, keygen};
use crate::support::{
    ClosedPort, Folder, PROGRAM, Running,
    chat::{Chat, tag},
    node::{eventually, refused},
};

fn shell(line: &str, folder: &Folder) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", line]).current_dir(folder.file(""));
    shell
}

/// Returns the text from `start` to the next semicolon.
fn recommended<'a>(text: &'a str, start: &str) -> &'a str {
    text[text.find(start).expect(text)..].split([';', '\n']).next().unwrap()
}

/// Starts a chat whose guests are in the file `keys`.
fn start(folder: &Folder, args: &[&str]) -> Chat {
    let [keys, host_key] = ["keys", "host"].map(|name| folder.file(name));
    Chat::start(&[&["--open", "--ssh", "0", "--authorized-keys", &keys, "--host-key", &host_key], args].concat())
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn a_room_says_who_can_read_it_and_the_advice_closes_it() {
    let folder = Folder::new("ssh-audience");
    fs::write(folder.file("keys"), keygen(&folder, "a", "ed25519")).unwrap();
    start(&folder, &[]).stderr.find("anyone on this machine can read and write in this room without a key");
    let other = Chat::start(&[]);
    let address = other.address();
    let open = start(&folder, &[&address]);
    let notice = open.stderr.find("anyone who reaches this node or another of the room can read");
    other.stderr.find(" joined");
    open.write("/quit\n");
    other.stderr.find(" left");

    // It would fail if it tried to listen there.
    let taken = ClosedPort::reserve();
    let closed = start(&folder, &[&address, "--listen", &taken.address, recommended(&notice, "--")]);
    closed.stderr.find("only you and your guests can read this room");
    let invitation = closed.stderr.find("  ssh -p ");

    let options = "-F/dev/null -ia -oIdentityAgent=none -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null";
    let line = format!("echo hello | {} {options}", recommended(&invitation, "ssh"));
    assert!(refused(&mut shell(&line, &folder)).status.success());
    assert!(closed.stdout.find("> hello").starts_with("<NICK#"));
    closed.write("/who\n/help\n");
    let lines = closed.stderr.until("//TEXT");
    assert!(!lines.concat().contains(tag(&address)) && !lines.concat().contains("others can join"), "{lines:?}");
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn a_guest_with_a_full_agent_or_an_odd_name_gets_in_as_advised() {
    let hub = Hub::start("ssh-agent", &[]);
    let sockets = Folder::for_sockets("ssh-agent");
    let socket = sockets.file("agent");
    let _agent = Running::start(&mut shell(&format!("exec ssh-agent -D -a {socket} >/dev/null"), &sockets));
    for key in ["c", "d", "e", "f", "g", "h"] {
        keygen(&hub.folder, key, "ed25519");
    }
    eventually("the agent", || {
        let added = refused(shell("ssh-add c d e f g h", &hub.folder).env("SSH_AUTH_SOCK", &socket));
        if added.status.success() { Ok(()) } else { Err(added) }
    });

    let ssh = |words: &str| {
        let options = "-F/dev/null -oBatchMode=yes -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null";
        let mut ssh = shell(&format!("exec ssh {options} -p {} {words}", hub.port), &hub.folder);
        ssh.env("SSH_AUTH_SOCK", &socket);
        ssh
    };
    hub.refuse(ssh("-i a ann@127.0.0.1"));
    let options = recommended(&hub.chat.stderr.find("none of its keys"), "-o Id").replace("KEY", "a");
    assert!(hub.refuse(ssh(&format!("{options} -oUser=a+b 127.0.0.1"))).contains("write NICK@ before the host"));
    Chat::run(ssh(&format!("{options} NICK@127.0.0.1"))).stdout.find("you are NICK#");
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn keys_in_other_formats_are_converted_as_advised() {
    let folder = Folder::new("ssh-convert");
    keygen(&folder, "a", "rsa -b 1024");
    for format in ["RFC4716", "PKCS8", "PEM"] {
        let export = format!("ssh-keygen -e -m {format} -f a.pub >KEY; cp KEY keys");
        assert!(refused(&mut shell(&export, &folder)).status.success());
        let error = start(&folder, &[]).stderr.rest();
        let convert = format!("{} >keys", recommended(&error, "ssh-keygen"));
        assert!(refused(&mut shell(&convert, &folder)).status.success(), "{convert}");
        start(&folder, &[]).stderr.find("keys: 1");
    }
}

#[test]
fn files_that_others_can_use_are_protected_as_advised() {
    let folder = Folder::new("ssh it's open");
    fs::write(folder.file("keys"), "").unwrap();
    start(&folder, &[]).stderr.find("no one can log in");
    for (name, mode) in [("", 0o777), ("keys", 0o666), ("host", 0o644)] {
        fs::set_permissions(folder.file(name), Permissions::from_mode(mode)).unwrap();
    }

    let chat = start(&folder, &[]);
    for warning in ["other users can read the private key", "other users can add guests"] {
        assert!(refused(&mut shell(recommended(&chat.stderr.find(warning), "chmod"), &folder)).status.success());
    }
    let chat = start(&folder, &[]);
    let mut lines = chat.stderr.until("no one can log in");
    chat.write("/help\n");
    lines.extend(chat.stderr.until("//TEXT"));
    assert!(!lines.concat().contains("chmod"), "{lines:?}");
}

#[test]
fn the_invitation_for_other_nodes_works_with_any_topic() {
    let folder = Folder::new("ssh-invitation");
    fs::write(folder.file("keys"), "").unwrap();
    let hub = start(&folder, &["--topic=-it's $mine"]);
    hub.write("/who\n");
    let invitation = hub.stderr.find("  septa chat ");

    let words = recommended(&invitation, "chat");
    let line = format!("echo hello | \"$SEPTA\" {words} --no-mdns --listen 127.0.0.1:0");
    assert!(refused(shell(&line, &folder).env("SEPTA", PROGRAM)).status.success());
    hub.stdout.find("> hello");
}
