//! A chat on `mio` that talks with `septa chat` through a relay: `mio_chat RELAY_ADDRESS PEER_ADDRESS`.
#![allow(clippy::disallowed_methods, reason = "this program has a real clock and a thread")]

use std::{
    env, io,
    sync::{
        Arc,
        mpsc::{self, Receiver, TryRecvError},
    },
    task::Waker,
    thread,
    time::{Duration, UNIX_EPOCH},
};

use septa::{
    Event::{Failing, Undelivered},
    Instant,
    host::{Event, Host, Running, new_seed},
    nat::{Nat, NatConfig},
    topics::{HostEvent, HostMesh, PublishError, Refusal},
};

const TOPIC: &str = "septa-chat";

struct Input {
    lines: Receiver<io::Result<String>>,
    /// A line that waits for a peer with room for it.
    unsent: Option<String>,
}

fn main() -> septa::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [relay, peer] = arguments.as_slice() else {
        return Err("usage: mio_chat RELAY_ADDRESS PEER_ADDRESS".into());
    };

    let identity = Arc::new(septa::new_identity()?);
    let (mut host, mut sockets) = septa::mio::start(identity.clone())?;
    let now = sockets.now();
    let unix_time = UNIX_EPOCH.elapsed()?;

    let config = NatConfig { relays: Some(vec![relay.parse()?]), ..NatConfig::default() };
    Nat::new(config, host.peer_id(), new_seed()?, now, unix_time)?.run_on(&mut host, now)?;
    let mesh = HostMesh::builder().bootstrap([peer.parse()?]).run_on(&mut host, now, unix_time, identity)?;
    host[mesh].subscribe(now, TOPIC)?;

    let mut input = Input { lines: read_lines(sockets.waker()), unsent: None };
    let mut outcome = Ok(());
    loop {
        match sockets.wait(&mut host, None)? {
            Some(Event::ShutDown) => return outcome,
            Some(Event::Node(Undelivered(loss))) => outcome = Err(loss.into()),
            Some(Event::Node(Failing { component, cause })) => eprintln!("{component} fails: {cause}"),
            _ => {}
        }

        while let Some(event) = host.next_event(mesh) {
            if event == HostEvent::Closed {
                host.shutdown_gracefully(sockets.now(), Duration::from_secs(5));
            } else if let Ok(Some(message)) = host[mesh].try_next(TOPIC) {
                // The peer chooses this text, so it must not control the terminal.
                let text = String::from_utf8_lossy(&message.data).replace(char::is_control, "?");
                println!("<{}> {text}", message.from);
            }
        }

        publish_lines(&mut host, mesh, sockets.now(), &mut input)?;
    }
}

/// Reads standard input on a thread, because not every system can poll it. Wakes the loop after each line and at the end.
fn read_lines(waker: Waker) -> Receiver<io::Result<String>> {
    let (sender, lines) = mpsc::sync_channel(16);
    thread::spawn(move || {
        for line in io::stdin().lines() {
            if sender.send(line).is_err() {
                return;
            }
            waker.wake_by_ref();
        }
        drop(sender);
        waker.wake();
    });
    lines
}

/// Publishes the lines that were typed, and closes the mesh after the last.
fn publish_lines(host: &mut Host, mesh: Running<HostMesh>, now: Instant, input: &mut Input) -> septa::Result<()> {
    while !host[mesh].is_closed() {
        let line = match input.unsent.take() {
            Some(line) => line,
            None => match input.lines.try_recv() {
                Ok(line) => line?,
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => {
                    host[mesh].close(now);
                    break;
                }
            },
        };

        if !try_publish(&mut host[mesh], now, &line)? {
            input.unsent = Some(line);
            break;
        }
    }
    Ok(())
}

/// Returns false if the line has to wait. An event of the mesh follows.
fn try_publish(mesh: &mut HostMesh, now: Instant, line: &str) -> septa::Result<bool> {
    if !mesh.wait_for_peers(TOPIC, 1)? {
        return Ok(false);
    }
    match mesh.publish(now, TOPIC, line.as_bytes()) {
        Ok(_) => Ok(true),
        Err(PublishError::Refused(Refusal::QueuesFull)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
