//! `septa chat` with pipes, on loopback and without multicast.

use std::io::{Read, pipe};

use septa_driver::{Node, mesh::Mesh};

use crate::support::{
    ClosedPort, DEADLINE, Folder, Reader, Running,
    chat::{Chat, tag},
    command, json_lines,
    relay::Relay,
};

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
    let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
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

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_is_cut_and_reported_and_a_long_pipe_keeps_to_the_rate() {
    let chat = Chat::start(&[]);
    let address = chat.address();
    let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
    let mesh = Mesh::builder(&node).exchange(false).bootstrap([address.parse().unwrap()]).build().unwrap();
    let topic = mesh.subscribe("septa-chat").unwrap();
    topic.wait_for_peers(1).await.unwrap();
    let flood = tokio::spawn(async move { while topic.publish("flood").await.is_ok() {} });
    let notice = chat.stderr.find("writes more messages than the topic's rate allows");
    assert!(notice.contains(&node.peer_id().to_string()), "{notice}");
    flood.abort();
    let _ = node.shutdown_gracefully(DEADLINE).await;

    let mut honest = Chat::start(&[&address]);
    (0..1200).for_each(|number| honest.write(&format!("line {number}\n")));
    assert_eq!(honest.end(), Some(0));
    assert_eq!(chat.stdout.until("> line 1199").iter().filter(|line| line.contains("> line ")).count(), 1200);
}

#[cfg(unix)]
#[test]
fn a_writer_learns_that_a_peer_does_not_respond_and_what_became_of_the_lines() {
    let alice = Chat::start(&["--nick", "alice"]);
    let mut bob = Chat::start(&[&alice.address()]);
    bob.stderr.find(" joined");
    alice.process.signal("STOP");
    bob.write("one\ntwo\n");
    bob.stderr.find(r#" does not respond; your line "one" and 1 more after it may not have arrived yet"#);
    // The ping that is under way proves nothing about this line.
    bob.write("meanwhile\n/help\n");
    bob.stderr.find("/quit");
    alice.process.signal("CONT");
    alice.stdout.find("> meanwhile");
    bob.stderr.find(" responds again, and misses none of your lines");

    alice.process.signal("STOP");
    bob.write("three\n");
    bob.stderr.find(" does not respond");
    drop(alice);
    assert!(bob.stderr.find(r#"broke; your line "three" may not have arrived"#).contains("alice#"));
    bob.stderr.find("the connection to the others is lost");
    assert_eq!(bob.end(), Some(1));
    bob.stderr.find("septa: 1 of your lines may not have arrived");
}

#[test]
fn the_advice_of_a_chat_that_is_alone_fits_the_cause() {
    let home = Folder::new("chat-alone");
    let relay = Relay::start(&home, &[]);
    let alice = Chat::start(&["--relay", &relay.address]);
    let circuit = alice.stderr.find("septa chat ");
    assert!(alice.stderr.find("no one else is here").ends_with("others need this chat's address"));
    drop(relay);
    alice.stderr.find("addresses have changed; on this machine, others can join");
    let direct = alice.stderr.next();
    assert!(circuit.contains("p2p-circuit") && !direct.contains("p2p-circuit"), "{direct}");

    let address = direct.rsplit(' ').next().unwrap();
    let other = Chat::start(&["--topic", "other", address]);
    alice.stderr.find("none is in this chat; check --topic");
    drop(other);
    let mut bob = Chat::start(&[address]);
    alice.stderr.find(" joined");
    assert_eq!(bob.end(), Some(0));
    alice.stderr.find("no one else is here; the others have left");
}

#[test]
fn a_reader_that_begins_after_the_end_of_the_chat_gets_every_line() {
    let (mut output, stdout) = pipe().unwrap();
    let (stdin, input) = pipe().unwrap();
    let (mut notices, stderr) = Reader::new();
    let mut log =
        Running::start(command(&["chat", "--listen", "127.0.0.1:0"]).stdin(stdin).stdout(stdout).stderr(stderr));
    let mut writer = Chat::start(&[&notices.after("*   septa chat ")]);

    for number in 0..300 {
        writer.write(&format!("{number:02000}\n"));
    }
    assert_eq!(writer.end(), Some(0));
    while !notices.line().contains(" left") {}
    drop(input);

    let mut lines = String::new();
    output.read_to_string(&mut lines).unwrap();
    assert_eq!((lines.lines().count(), log.wait().code()), (300, Some(0)));
}
