//! `septa chat` with pipes, on loopback and without multicast.
#![allow(clippy::disallowed_methods, reason = "a test that waits for a process needs threads and a clock")]

use std::{
    io::{BufRead, BufReader, PipeWriter, Write, pipe},
    sync::mpsc::{Receiver, channel},
    thread,
};

use septa_tokio::{Mesh, Node};

use crate::support::{ClosedPort, DEADLINE, Folder, Running, command, json_lines, relay::Relay};

struct Chat {
    process: Running,
    input: Option<PipeWriter>,
    stdout: Lines,
    stderr: Lines,
}

struct Lines(Receiver<String>);

impl Lines {
    fn new() -> (Self, PipeWriter) {
        let ((reader, writer), (sender, receiver)) = (pipe().unwrap(), channel());
        thread::spawn(move || BufReader::new(reader).lines().try_for_each(|line| sender.send(line.unwrap())));
        (Self(receiver), writer)
    }

    /// Skips to the next line that contains `part`.
    fn find(&self, part: &str) -> String {
        let lines = std::iter::from_fn(|| self.0.recv_timeout(DEADLINE).ok());
        let found = lines.inspect(|line| println!("{line:.200}")).find(|line| line.contains(part));
        found.unwrap_or_else(|| panic!("no line has {part:?}"))
    }

    fn next(&self) -> String {
        self.find("")
    }
}

impl Chat {
    fn start(args: &[&str]) -> Self {
        let ((stdin, input), (stdout, out), (stderr, err)) = (pipe().unwrap(), Lines::new(), Lines::new());
        let mut command = command(&["chat", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"]);
        let process = Running::start(command.args(args).stdin(stdin).stdout(out).stderr(err));
        Self { process, input: Some(input), stdout, stderr }
    }

    fn write(&self, text: &str) {
        self.input.as_ref().unwrap().write_all(text.as_bytes()).unwrap();
    }

    fn address(&self) -> String {
        self.write("/who\n");
        self.stderr.find("septa chat ").rsplit(' ').next().unwrap().to_owned()
    }

    fn end(&mut self) -> Option<i32> {
        self.input = None;
        self.process.wait().code()
    }
}

fn tag(id: &str) -> &str {
    &id[id.len() - 8..]
}

#[test]
fn every_line_of_a_pipe_arrives_although_the_sender_ends_at_once() {
    let alice = Chat::start(&[]);
    let port = alice.address().split('/').nth(4).unwrap().to_owned();
    let mut bob = Chat::start(&["--nick", "bob", &format!("127.0.0.1:{port}")]);
    (0..900).for_each(|number| bob.write(&format!("{number}\r\n")));
    bob.write("\n/etc\n//quit");
    assert_eq!(bob.end(), Some(0));
    for text in (0..900).map(|number| number.to_string()).chain(["/etc".into(), "/quit".into()]) {
        assert_eq!(alice.stdout.next().split_once("> ").unwrap().1, text);
    }
    assert!(alice.stderr.find(" left").starts_with("* bob#"));
}

#[test]
fn a_chat_with_a_relay_invites_through_it() {
    let home = Folder::new("chat-relay");
    let relay = Relay::start(&home, &[]);
    let alice = Chat::start(&["--relay", &relay.address]);
    let address = alice.address();
    assert!(address.starts_with(&relay.circuit("")), "{address}");
    let bob = Chat::start(&[&address]);
    for (from, to, text) in [(&bob, &alice, "there"), (&alice, &bob, "back")] {
        from.write(&format!("{text}\n"));
        assert_eq!(to.stdout.next().split_once("> ").unwrap().1, text);
    }
}

#[test]
fn taking_a_nick_is_announced_and_keeps_the_tag() {
    let alice = Chat::start(&["--nick", "alice"]);
    let address = alice.address();
    let mut bob = Chat::start(&["--json", "--nick", "bob", &address]);
    let own = json_lines(&bob.stdout.next())[0]["address"].as_str().unwrap().to_owned();
    let (of_alice, of_bob) = (tag(&address), tag(&own));
    alice.stderr.find(&format!("* bob#{of_bob} joined"));
    bob.write("/nick a> b\n/nick Alice\nit is me\n");
    bob.stdout.find("a nick has 1 to 20");
    alice.stderr.find(&format!("* bob#{of_bob} is now Alice#{of_bob}"));
    alice.stderr.find(&format!("* Alice#{of_bob} has the nick of alice#{of_alice}, but another key"));
    assert_eq!(alice.stdout.next(), format!("<Alice#{of_bob}> it is me"));
    alice.write("no\n/help\n");
    alice.stderr.find("/nick NAME");
    let message = &json_lines(&bob.stdout.find(r#""message""#))[0];
    assert_eq!((&message["nick"], &message["text"]), (&"alice".into(), &"no".into()));
    bob.write("/quit\n");
    assert_eq!(bob.process.wait().code(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn any_subscriber_takes_part_and_its_bytes_stay_text() {
    let chat = Chat::start(&["--topic", "t"]);
    let node = septa_tokio::build_node(Node::builder(septa_tokio::new_identity().unwrap())).unwrap();
    let mesh = Mesh::builder(&node).bootstrap([chat.address().parse().unwrap()]).build().unwrap();
    let topic = mesh.subscribe("t").unwrap();
    chat.write("Grüße\n");
    assert_eq!(tokio::time::timeout(DEADLINE, topic.recv()).await.unwrap().unwrap().data, "Grüße");
    mesh.publish("t/presence", "here alice#12345678> \x1b[2J").await.unwrap();
    for (data, shown) in [
        (&b"plain\n"[..], "plain"),
        (b"\x1b]0;x\x07\r\n<alice#12345678> hi", r"\u{1b}]0;x\u{7}\r\n<alice#12345678> hi"),
        ("\u{9b}2J\u{202e}".as_bytes(), r"\u{9b}2J\u{202e}"),
        (b"\x9b", "\u{fffd}"),
        (&[b'x'; 4098], &("x".repeat(4096) + " [2 more bytes]")),
    ] {
        topic.publish(data).await.unwrap();
        assert_eq!(chat.stdout.next(), format!("<#{}> {shown}", tag(&node.peer_id().to_string())));
    }
}

#[test]
fn a_line_that_cannot_be_sent_is_a_failure() {
    let port = ClosedPort::reserve();
    for (len, cause) in [(4096, "not sent within 0.2 s"), (4097, "more than 4096 bytes")] {
        let mut chat = Chat::start(&["--timeout", "200ms", &port.address]);
        chat.stderr.find(&port.address);
        chat.write(&"x".repeat(len));
        assert_eq!(chat.end(), Some(1));
        assert!(chat.stderr.find("septa: ").contains(cause));
    }
}

#[test]
fn wrong_arguments_are_usage_errors() {
    for argument in ["--nick=a b", "--topic=", "nonsense", "/ip4/127.0.0.1/udp/1"] {
        assert_eq!(Chat::start(&[argument]).end(), Some(2), "{argument}");
    }
}
