//! Each limit, and a client that does not read.

use std::{
    io::{BufRead, BufReader, Read},
    net::TcpStream,
    time::{Duration, Instant},
};

use septa_driver::{Node, mesh::Mesh};

use super::Hub;
use crate::support::DEADLINE;

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn each_limit_on_sessions_refuses_one_more_until_a_client_is_killed() {
    const SAME: &[&str] = &["-oBindAddress=127.0.3.1"];
    let hub = Hub::start("ssh-sessions", &["--max-sessions", "5", "--max-sessions-per-address", "2"]);
    let (mut guests, mut nicks) = (Vec::new(), (0..).map(|number| format!("guest{number}")));
    for (more, key, args, words) in [
        (2, "a", SAME, "your address has too many"),
        (2, "a", &[], "your key has too many"),
        (1, "b", &[], "the room is full"),
    ] {
        guests.extend(nicks.by_ref().take(more).map(|nick| (hub.enter(&nick, key, args), nick)));
        let errors = hub.refuse(hub.client("late", key, args));
        assert!(errors.contains(words), "{errors}");
        let (killed, nick) = guests.pop().unwrap();
        drop(killed);
        hub.chat.stderr.find(&format!("* {} left", hub.name(&nick, key)));
        guests.push((hub.enter(&nick, key, args), nick));
    }
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn silent_sockets_are_few_and_end_after_20_s() {
    let hub = Hub::start("ssh-silent", &[]);
    let start = Instant::now();
    let connect = || {
        let socket = TcpStream::connect(format!("127.0.0.1:{}", hub.port)).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        let (mut socket, mut banner) = (BufReader::new(socket), String::new());
        socket.read_line(&mut banner).unwrap();
        banner.starts_with("SSH-2.0-").then_some(socket)
    };
    let silent = Vec::from_iter((0..5).map_while(|_| connect()));
    assert_eq!(silent.len(), 4);
    hub.chat.stderr.find("SSH refused 127.0.0.1: too many of its connections are logging in");
    let guest = hub.enter("ann", "a", &[]);
    silent.into_iter().for_each(|mut socket| _ = socket.read_to_end(&mut Vec::new()).unwrap());
    assert!(start.elapsed() >= Duration::from_secs(20));
    assert!(connect().is_some());
    guest.write("still here\n");
    hub.chat.stdout.find("> still here");
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn lines_beyond_the_rate_are_refused_and_their_writer_is_told() {
    let hub = Hub::start("ssh-rate", &[]);
    let mut ann = hub.enter("ann", "a", &[]);
    ann.write(&String::from_iter((0..1000).map(|number| format!("{number}\n"))));
    assert_eq!(ann.end(), Some(1));
    let refused = ann.stdout.rest().matches("was not sent; write at most 5 a second").count();
    hub.chat.stderr.find(" left");
    let bob = hub.enter("bob", "b", &[]);
    bob.write("end\n");
    let heard = hub.chat.stdout.until("> end");
    assert!(heard[19].ends_with("> 19") && refused > 500);
    assert_eq!(heard.len() - 1 + refused, 1000);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSH: .ci/run ssh"]
async fn a_stopped_client_holds_up_no_one_and_no_memory() {
    let hub = Hub::start("ssh-stopped", &[]);
    let (stopped, reader) = (hub.enter("ann", "a", &[]), hub.enter("bob", "b", &[]));
    stopped.process.signal("STOP");
    let mut memory = Vec::new();
    // One author would exceed the topic's rate.
    for author in 0..10 {
        let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
        let mesh = Mesh::builder(&node).exchange(false).bootstrap([hub.address.parse().unwrap()]).build().unwrap();
        let topic = mesh.subscribe("septa-chat").unwrap();
        topic.wait_for_peers(1).await.unwrap();
        for batch in 0..20 {
            let lines = Vec::from_iter((0..50).map(|line| format!("{:.<4000}", format!("{author} {batch} {line}"))));
            for line in &lines {
                topic.publish(line).await.unwrap();
            }
            lines.iter().for_each(|line| assert!(reader.stdout.find("> ").ends_with(line)));
        }
        node.shutdown_gracefully(DEADLINE).await.unwrap();
        memory.push(hub.chat.process.memory());
    }
    // The lines have 40 MB, of which gossip keeps at most 16 MiB for repairs.
    println!("{memory:?} KiB");
    assert!(memory[9] < memory[0] + 24 * 1024, "{memory:?}");
    hub.chat.stderr.find(&format!("* {} left", hub.name("ann", "a")));
}
