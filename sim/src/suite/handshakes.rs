//! Application handshakes that end in every possible way, at random times.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{
    ConnectionId, Instant, PeerId, SeedStream,
    channel::handshake::Party as RejectedBy,
    connection::{CloseReason, HandshakeError, HandshakeMode},
    multiaddr::Transport,
    node::{Event, PeerState},
};
use septa_driver::{Connection, node::InboundStream};

use super::{
    cluster::{Cluster, Member, Options},
    coverage,
    setup::{self, draw, lock},
    waiting::within,
};
use crate::{
    Failed, Menu, Run, Scenario,
    plan::FaultKind::{Crash, DialHanging, Partition, Reset, Stall},
};

const BOTH: &str = "nothing flows before both applications have accepted each other";
const REJECTED: &str = "a rejected peer receives the code that was sent";
const HEARD: &str = "a rejected peer learns of the rejection";
const ENDS_SO: &str = "a rejection remains the close reason";
const COOLDOWN: &str = "no connection is made during a cooldown";

const HANDSHAKE: Duration = Duration::from_secs(5);
const COOLING: Duration = Duration::from_secs(4);
/// How long a connection waits for its last bytes to leave, and then for those of the peer.
const DRAIN: Duration = Duration::from_secs(1);
const MOMENT: Duration = Duration::from_millis(100);

pub(super) struct HandshakeRaces;

impl Scenario for HandshakeRaces {
    fn name(&self) -> &str {
        "handshake-races"
    }

    fn nodes(&self) -> u32 {
        4
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        setup::menu(
            nodes,
            setup::once_each(nodes),
            &[Reset, Stall, Partition, Crash, DialHanging],
            8,
            Duration::from_secs(40),
        )
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::REJECTED, coverage::BANNED]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let mut options = Options::new(setup::all_pairs(run.nodes).collect());
        options.connection.handshake = HandshakeMode::Application { timeout: HANDSHAKE };
        options.config.cooldown = COOLING;
        // Two failed handshakes in a row cause a ban. By default it would outlast the run; here it ends before the
        // cooldown.
        (options.config.score.graylist, options.config.score.ban) = (6, 10);
        options.config.bans.base = Duration::from_secs(1);
        options.config.bans.max = Duration::from_secs(1);
        options.connection.drain_timeout = DRAIN;
        let ledger: Arc<Mutex<Ledger>> = Arc::default();
        let begun = ledger.clone();
        options.on_start = Arc::new(move |member| {
            let task = accept_handshakes(begun.clone(), member.clone());
            member.spawn("handshakes", task);
        });
        let failed = ledger.clone();
        options.on_event = Arc::new(move |member, event| {
            if let Event::Banned { .. } = event {
                member.cover(coverage::BANNED);
            }
            // The application gets no handshake for a connection that closes as soon as it opens.
            if let Event::Closed { peer: Some(peer), reason, .. } = event
                && starts_cooldown(reason)
            {
                let now = member.node.runtime().now();
                lock(&failed).cool((member.place, member.life, *peer), now);
            }
        });
        options.on_stream = Arc::new(move |member, stream| lock(&ledger).check_stream(member, stream));
        run.simulation.set_max_steps(100_000_000);
        let cluster = Cluster::start(run, options);
        run.chaos()?;
        cluster.settle()
    }
}

/// The decisions of all handshakes. Each end of a connection has a token, which it sends to the other.
#[derive(Default)]
struct Ledger {
    accepted: BTreeSet<u64>,
    /// The code and the reason of each rejection, by channel binding and rejecting peer.
    rejected: BTreeMap<([u8; 32], PeerId), (u8, &'static str)>,
    /// The end of each cooldown.
    cooling: BTreeMap<Pair, Instant>,
    /// The tokens of both ends, own first.
    ends: BTreeMap<(usize, u32, ConnectionId), (u64, u64)>,
    /// The connections that this end closed itself.
    left: BTreeSet<(usize, u32, ConnectionId)>,
    handshakes: BTreeMap<Pair, Handshakes>,
}

/// A life of a node, and a peer.
type Pair = (usize, u32, PeerId);

/// The connections of a pair on which handshakes were begun.
#[derive(Default)]
struct Handshakes {
    begun: u64,
    live: u64,
}

impl Ledger {
    /// Counts a new handshake. Returns its number if the pair has no other connection.
    fn begin(&mut self, pair: Pair) -> Option<u64> {
        let Handshakes { begun, live } = self.handshakes.entry(pair).or_default();
        (*begun, *live) = (*begun + 1, *live + 1);
        (*live == 1).then_some(*begun)
    }

    /// Starts a cooldown after a failed handshake. A running cooldown is not extended.
    fn cool(&mut self, pair: Pair, now: Instant) {
        let end = self.cooling.entry(pair).or_insert(Instant::EPOCH);
        if now >= *end {
            *end = now.saturating_add(COOLING);
        }
    }

    /// Whether a cooldown is running and not about to end.
    fn cools(&self, pair: Pair, now: Instant) -> bool {
        self.cooling.get(&pair).is_some_and(|end| now.saturating_add(MOMENT / 2) < *end)
    }

    fn end(&mut self, pair: Pair) {
        self.handshakes.entry(pair).or_default().live -= 1;
    }

    /// Whether the pair has had no other connection since this handshake began.
    fn was_alone(&self, pair: Pair, number: Option<u64>) -> bool {
        number.is_some() && self.handshakes.get(&pair).map(|handshakes| handshakes.begun) == number
    }

    fn check_stream(&self, member: &Member, stream: &InboundStream) {
        let tokens = self.ends.get(&(member.place, member.life, stream.connection));
        if !tokens.is_some_and(|(own, other)| self.accepted.contains(own) && self.accepted.contains(other)) {
            member.referee().blame(BOTH, format!("a stream of {:?} on node {}", stream.connection, member.place + 1));
        }
    }
}

async fn accept_handshakes(ledger: Arc<Mutex<Ledger>>, member: Member) {
    let mut rng = member.node.runtime().seed().public_stream();
    while let Ok(connection) = member.node.next_handshake().await {
        let behaviour = if member.is_healed() { Behaviour::Accepts } else { Behaviour::draw(&mut rng) };
        let own = member.node.runtime().seed().public_stream();
        member.spawn("cooldown", check_close(ledger.clone(), member.clone(), connection.clone()));
        member.spawn("handshake", run_handshake(ledger.clone(), member.clone(), connection, behaviour, own));
    }
}

/// The behaviour of one end in a handshake.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Behaviour {
    Accepts,
    /// Accepts shortly before or after the deadline.
    Slow,
    Rejects,
    /// Accepts, and then rejects.
    ChangesItsMind,
    /// Lets the handshake time out.
    Silent,
    Leaves,
    /// Sends messages up to the limit, and then accepts.
    Talks,
}

impl Behaviour {
    fn draw(rng: &mut SeedStream) -> Self {
        match draw(rng, 12) {
            0 => Self::Slow,
            1 => Self::Rejects,
            2 => Self::ChangesItsMind,
            3 => Self::Silent,
            4 => Self::Leaves,
            5 => Self::Talks,
            _ => Self::Accepts,
        }
    }
}

/// One end of one handshake.
async fn run_handshake(
    ledger: Arc<Mutex<Ledger>>,
    member: Member,
    connection: Connection,
    behaviour: Behaviour,
    mut rng: SeedStream,
) {
    member.sleep(Duration::from_millis(draw(&mut rng, 300) >> draw(&mut rng, 8))).await;
    match behaviour {
        Behaviour::Silent => return,
        Behaviour::Leaves => {
            lock(&ledger).left.extend(connection.id().map(|id| (member.place, member.life, id)));
            return connection.close(0);
        }
        Behaviour::Rejects => return reject(&ledger, &member, &connection, (7, "no")).await,
        Behaviour::Slow => member.sleep(Duration::from_millis(4500 + draw(&mut rng, 600))).await,
        Behaviour::Accepts | Behaviour::Talks | Behaviour::ChangesItsMind => {}
    }
    let token = rng.next_u64();
    let greets = connection.handshake_send(&token.to_be_bytes()).is_ok();
    while behaviour == Behaviour::Talks && connection.handshake_send(&token.to_be_bytes()).is_ok() {}
    let Ok(Some(answer)) = connection.handshake_recv().await else { return };
    let (Some(id), Ok(other), true) = (connection.id(), <[u8; 8]>::try_from(&answer[..]), greets) else {
        return;
    };
    let other = u64::from_be_bytes(other);
    lock(&ledger).ends.insert((member.place, member.life, id), (token, other));
    member.sleep(Duration::from_millis(draw(&mut rng, 100) >> draw(&mut rng, 8))).await;
    lock(&ledger).accepted.insert(token);
    if behaviour == Behaviour::ChangesItsMind {
        let _ = within(&**member.node.runtime(), Duration::ZERO, connection.finalize()).await;
        return reject(&ledger, &member, &connection, (8, "after all")).await;
    }
    match connection.finalize().await {
        Ok(()) if !lock(&ledger).accepted.contains(&other) => {
            member.referee().blame(BOTH, format!("node {} is ready with {}", member.place + 1, connection.peer_id()));
        }
        // It was too late.
        Ok(()) | Err(HandshakeError::ConnectionLost(_) | HandshakeError::Closing | HandshakeError::Command(_)) => {}
        Err(error) => member.referee().blame("a handshake can be made on an open connection", error.to_string()),
    }
}

/// Rejects the peer, and checks that this remains the close reason whatever happens next.
async fn reject(ledger: &Mutex<Ledger>, member: &Member, connection: &Connection, words: (u8, &'static str)) {
    let binding = connection.channel_binding();
    if connection.reject(words.0, words.1).is_err() {
        return;
    }
    if let Some(binding) = binding {
        lock(ledger).rejected.insert((binding, member.node.peer_id()), words);
    }
    let reason = connection.closed().await;
    if reason != (CloseReason::HandshakeRejected { by: RejectedBy::Local, code: words.0 }) {
        let why = format!("node {} rejects {} with {words:?}: {reason}", member.place + 1, connection.peer_id());
        member.referee().blame(ENDS_SO, why);
    }
}

/// Whether a close for this reason starts a cooldown.
fn starts_cooldown(reason: &CloseReason) -> bool {
    matches!(
        reason,
        CloseReason::HandshakeRejected { .. } | CloseReason::HandshakeRefused(_) | CloseReason::HandshakeTimeout
    )
}

/// Whether the close was not a decision of this end.
fn is_of_peer(reason: &CloseReason) -> bool {
    use CloseReason::{DeniedByRemote, Eof, HandshakeRefused, Io, KeepAliveTimeout, Remote, Truncated, WriteStall};
    matches!(
        reason,
        DeniedByRemote | Eof | HandshakeRefused(_) | Io | KeepAliveTimeout | Remote { .. } | Truncated | WriteStall
    )
}

/// Reports a missed rejection, unless the node may have closed the connection as a duplicate just before.
///
/// Waits first, because the task that registers the other connection may not have run yet.
async fn blame_if_alone(ledger: Arc<Mutex<Ledger>>, member: Member, pair: Pair, number: Option<u64>, why: String) {
    member.sleep(MOMENT).await;
    if lock(&ledger).was_alone(pair, number) {
        member.referee().blame(HEARD, why);
    }
}

/// Checks the close reason, and that no connection is made during the cooldown after a failed handshake.
async fn check_close(ledger: Arc<Mutex<Ledger>>, member: Member, connection: Connection) {
    let (own, peer, binding) = (member.node.peer_id(), connection.peer_id(), connection.channel_binding());
    let pair = (member.place, member.life, peer);
    let number = lock(&ledger).begin(pair);
    let reason = connection.closed().await;
    lock(&ledger).end(pair);
    let said_by = |who| binding.and_then(|binding| lock(&ledger).rejected.get(&(binding, who)).copied());
    if let CloseReason::HandshakeRejected { by, code } = reason {
        member.cover(coverage::REJECTED);
        let who = if by == RejectedBy::Local { own } else { peer };
        let heard = connection.rejection().map(|heard| (heard.code, heard.by, heard.reason));
        let said = said_by(who);
        if said.map(|(code, words)| (code, by, words.into())) != heard || said.is_none_or(|said| said.0 != code) {
            let why = format!("node {} received {heard:?} from {who}, which sent {said:?}: {reason}", member.place + 1);
            member.referee().blame(REJECTED, why);
        }
    } else if is_of_peer(&reason)
        && let Some(said) = said_by(peer)
        && let Some(place) = member.partners().into_iter().find(|place| member.peer_at(*place) == Some(peer))
        && member.is_undisturbed(place)
        && !connection.id().is_some_and(|id| lock(&ledger).left.contains(&(member.place, member.life, id)))
    {
        let why = format!("node {} reports {reason}, but {peer} sent {said:?}", member.place + 1);
        member.spawn("deaf", blame_if_alone(ledger.clone(), member.clone(), pair, number, why));
    }
    if !starts_cooldown(&reason) {
        return;
    }
    for wait in [MOMENT, 2 * DRAIN - MOMENT, COOLING - 2 * DRAIN - MOMENT] {
        member.sleep(wait).await;
        let now = member.node.runtime().now();
        if !lock(&ledger).cools(pair, now) {
            return;
        }
        // A peer that never returns is removed, together with its cooldown.
        let is_known = member.partners().into_iter().any(|place| member.peer_at(place) == Some(peer));
        let Some(info) = member.node.peer_info(&peer).filter(|_| is_known && !member.is_quiet()) else { continue };
        let is_present = matches!(info.state, PeerState::Connected | PeerState::Established);
        if is_present || !info.dialing.is_empty() {
            return member.referee().blame(COOLDOWN, format!("{info:?} on node {}", member.place + 1));
        }
    }
}
