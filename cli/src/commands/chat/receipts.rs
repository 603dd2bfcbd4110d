//! Tells a writer about lines that may not have arrived.
//!
//! Gossip has no acknowledgements, and a dead link takes data for half a minute. So a ping follows the lines on each
//! neighbour's connection, and its response proves that they have arrived there.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    convert::Infallible,
    pin::pin,
    rc::Rc,
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use septa_core::{ConnectionId, connection::CloseReason, multiaddr::Transport};
use septa_driver::{Connection, mesh::Mesh};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use super::{person::Person, roster::Name};
use crate::error_code;

/// Time without a response after which the writers are warned.
const SILENCE: Duration = Duration::from_secs(3);
/// Time without a response after which the lines count as lost. It bounds the lines that are remembered.
const GIVE_UP: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);
/// Number of polls for which a ping waits for the lines to leave their queue.
const FLUSH_POLLS: usize = 100;
/// Over QUIC, a ping overtakes a line whose packet was lost. That is repeated with each round trip.
const PINGS_OVER_QUIC: usize = 3;
/// Characters of a line by which its writer recognises it.
const QUOTED_CHARS: usize = 40;

/// A line for which at least one neighbour owes a response.
struct Line {
    writer: Rc<Person>,
    quote: String,
    has_arrived: Cell<bool>,
}

impl Line {
    fn arrive(&self) {
        if !self.has_arrived.replace(true) {
            self.writer.unconfirmed.update(|count| count - 1);
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.writer.lost.update(|count| count + usize::from(!self.has_arrived.get()));
        self.arrive();
    }
}

#[derive(Default)]
pub(super) struct Receipts {
    /// The unconfirmed lines of each connection, the oldest first.
    links: RefCell<BTreeMap<Option<ConnectionId>, Vec<Rc<Line>>>>,
    /// The links whose check has not begun.
    new: RefCell<Vec<(Connection, Name)>>,
    has_new: Notify,
}

impl Receipts {
    /// Notes a line that was queued for these neighbours.
    pub(super) fn expect(&self, writer: &Rc<Person>, text: &str, to: impl Iterator<Item = (Connection, Name)>) {
        writer.unconfirmed.update(|count| count + 1);
        let line = Rc::new(Line { writer: writer.clone(), quote: quote(text), has_arrived: Cell::new(false) });
        for (connection, name) in to {
            let mut links = self.links.borrow_mut();
            let begin = || {
                self.new.borrow_mut().push((connection.clone(), name));
                self.has_new.notify_one();
                Vec::new()
            };
            links.entry(connection.id()).or_insert_with(begin).push(line.clone());
        }
    }

    pub(super) async fn run(&self, mesh: &Mesh) -> Infallible {
        let mut checks = FuturesUnordered::new();
        loop {
            tokio::select! {
                () = self.has_new.notified() => {
                    checks.extend(self.new.take().into_iter().map(|(connection, name)| self.check(mesh, connection, name)));
                }
                Some(()) = checks.next() => {}
            }
        }
    }

    /// Pings until the link has no unconfirmed lines, or is dead.
    async fn check(&self, mesh: &Mesh, connection: Connection, name: Name) {
        let id = connection.id();
        let len = || self.links.borrow().get(&id).map_or(0, Vec::len);
        // A late response proves nothing about the lines that were written after its ping.
        let mut last_of_silence = Vec::new();
        while len() > 0 {
            let queued = wait_for_flush(mesh).await;
            let sent = len().saturating_sub(queued);
            let mut response = pin!(timeout(GIVE_UP, round_trip(&connection)));
            let prompt = timeout(SILENCE, &mut response).await.ok();
            let is_late = prompt.is_none();
            if is_late {
                self.tell(id, |lines| format!("{name} does not respond; {lines} may not have arrived yet"));
            }
            let has_arrived = match if let Some(response) = prompt { response } else { response.await } {
                Ok(Ok(())) => true,
                // The peer has left, or a better connection has taken over. Both wait for the data that was written.
                Ok(Err(CloseReason::Remote { .. } | CloseReason::Local)) => !is_late,
                _ => false,
            };
            if !has_arrived {
                self.tell(id, |lines| format!("the connection to {name} broke; {lines} may not have arrived there"));
                break;
            }
            if is_late {
                last_of_silence = self.last_lines(id);
            }

            let mut links = self.links.borrow_mut();
            for line in links.get_mut(&id).into_iter().flat_map(|lines| lines.drain(..sent)) {
                line.arrive();
                if last_of_silence.iter().any(|last| Rc::ptr_eq(last, &line)) {
                    line.writer.notice(format_args!("{name} responds again, and misses none of your lines"));
                }
            }
        }
        self.links.borrow_mut().remove(&id);
    }

    /// Returns each writer's latest unconfirmed line on a link.
    fn last_lines(&self, id: Option<ConnectionId>) -> Vec<Rc<Line>> {
        let mut last_lines = Vec::<Rc<Line>>::new();
        for line in self.links.borrow().get(&id).into_iter().flatten().rev() {
            if !last_lines.iter().any(|last| Rc::ptr_eq(&last.writer, &line.writer)) {
                last_lines.push(line.clone());
            }
        }
        last_lines
    }

    /// Tells each writer of a link's lines once. `notice` gets a description of that writer's lines.
    fn tell(&self, id: Option<ConnectionId>, notice: impl Fn(&str) -> String) {
        let (links, mut writers) = (self.links.borrow(), Vec::<(&Line, usize)>::new());
        for line in links.get(&id).into_iter().flatten() {
            match writers.iter_mut().find(|(first, _)| Rc::ptr_eq(&first.writer, &line.writer)) {
                Some((_, count)) => *count += 1,
                None => writers.push((line, 1)),
            }
        }
        for (Line { writer, quote, .. }, count) in writers {
            let more = if count > 1 { format!(" and {} more after it", count - 1) } else { String::new() };
            writer.notice(notice(&format!("your line {quote}{more}")));
        }
    }
}

/// Waits for the responses to a person's lines. Returns how many lines no neighbour has confirmed.
pub(super) async fn settle(writer: &Person, limit: Duration) -> usize {
    let confirmed = async {
        while writer.unconfirmed.get() > 0 {
            sleep(POLL).await;
        }
    };
    let _ = timeout(limit, confirmed).await;
    writer.unconfirmed.get() + writer.lost.get()
}

/// Returns the start of a line, in quotes.
pub(super) fn quote(text: &str) -> String {
    let start = String::from_iter(text.chars().take(QUOTED_CHARS));
    format!("\"{start}{}\"", if start.len() < text.len() { "..." } else { "" })
}

/// Returns how many of the latest lines may still be queued, so that a ping would overtake them.
async fn wait_for_flush(mesh: &Mesh) -> usize {
    for _ in 0..FLUSH_POLLS {
        sleep(POLL).await;
        if mesh.inspect(|gossip| gossip.is_flushed()) {
            return 0;
        }
    }
    mesh.inspect(|gossip| gossip.config().max_queue_messages)
}

/// Waits until the peer has shown that it got all that was written so far, or the connection has ended.
async fn round_trip(connection: &Connection) -> Result<(), CloseReason> {
    let is_quic = connection.remote_addr().location().is_some_and(|at| at.transport == Transport::Quic);
    for _ in 0..if is_quic { PINGS_OVER_QUIC } else { 1 } {
        ping(connection).await?;
    }
    Ok(())
}

async fn ping(connection: &Connection) -> Result<(), CloseReason> {
    // A peer without ping responds by refusing it.
    while connection
        .ping()
        .await
        .is_err_and(|error| !matches!(error_code::of_stream(&error).0, "unsupported" | "reset"))
    {
        if let Ok(reason) = timeout(SILENCE / 4, connection.closed()).await {
            return Err(reason);
        }
    }
    Ok(())
}
