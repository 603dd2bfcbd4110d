//! One attack on one victim, and its result.

use std::time::Duration;

use septa_core::{Identity, Role, connection::CloseReason};
use septa_driver::runtime::{Runtime, Socket};

use super::{
    super::waiting::within,
    attack::{Act, Attack, Expected, Reply, Times},
    floods::RESOURCE_LIMIT,
    frames::{FIN, GO_AWAY, Place, SYN, answer, data_frame, exchange},
    siege::{Siege, Victim},
    tricks::Trick,
    wire::Wire,
};

const ENDED: &str = "an attacker is disconnected in time and for the right reason";
const TOLD: &str = "a protocol violation is answered with GoAway";
const SERVED: &str = "a peer that follows the protocol is served";

/// How long a peer that violates a protocol can stay connected: until the data has arrived over the slowest link.
const AT_ONCE: Duration = Duration::from_secs(15);
/// How long other attackers can stay connected: the write timeout and some extra time.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(60);
/// How long after the end of a connection its victim can take to report the reason: its linger time and some extra
/// time.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// Length of the longest exchange that proves service, in bytes. It fits into one window with what precedes it.
const LONGEST: u64 = 200_000;

pub(super) struct Strike<'a> {
    pub(super) siege: &'a Siege,
    pub(super) victim: Victim,
    pub(super) runtime: &'a dyn Runtime,
    pub(super) identity: &'a Identity,
    pub(super) attack: &'static Attack,
}

/// The attacker's observations.
struct Seen {
    /// The connection was ended, or the attacker was served, whichever is expected.
    is_over: bool,
    is_served: bool,
    /// The last frame was a GoAway for a protocol violation.
    was_told: bool,
    /// An expected frame that did not arrive, or an unexpected one that did.
    wrong_reply: Option<Reply>,
}

impl Strike<'_> {
    pub(super) async fn run(self, socket: Socket, note: &(dyn Fn(&str) + Send + Sync)) {
        note(&self.to_string());
        self.siege.forget_reasons(self.victim, self.identity.peer_id());
        let mut wire = Wire::new(socket, self.role(), self.runtime.seed().public_stream());
        if !self.attack.is_early() {
            let upgraded = within(self.runtime, MAX_WAIT, wire.upgrade(self.runtime, self.identity)).await;
            if !matches!(upgraded, Some(Ok(()))) {
                // The attacker may have been turned away, or its victim is down.
                return self.siege.count_turned_away();
            }
        }
        self.siege.count_struck(self.attack, self.victim);
        let seen = self.strike(&mut wire).await;
        let reasons = self.reasons(&mut wire, &seen).await;
        self.judge(&seen, &reasons);
    }

    fn role(&self) -> Role {
        if self.victim.role == Role::Dialer { Role::Listener } else { Role::Dialer }
    }

    async fn strike(&self, wire: &mut Wire) -> Seen {
        let (expectation, runtime) = (self.attack.expectation, self.runtime);
        let mut is_served = false;
        let strike = async {
            // If the connection ends during the attack, the attack has ended, too.
            let outcome = self.attack.run(wire, runtime).await;
            if expectation.is_ended() {
                wire.ended().await;
            } else if outcome.is_ok() {
                is_served = self.is_served(wire).await;
            }
        };
        let max_wait = if expectation.is_at_once() { AT_ONCE } else { MAX_WAIT };
        let is_over = within(runtime, max_wait, strike).await.is_some();
        let heard = wire.inbox.heard();
        let was_told = heard.last().is_some_and(|heard| heard.kind == GO_AWAY && heard.length == 1);
        let wrong_reply = match expectation {
            Expected::Served(replies) if is_served => replies.iter().copied().find(|reply| !is_kept(wire, *reply)),
            _ => None,
        };
        Seen { is_over, is_served, was_told, wrong_reply }
    }

    /// Whether an exchange succeeds. Retries if others have used up the memory.
    async fn is_served(&self, wire: &mut Wire) -> bool {
        let longest = if matches!(self.attack.act, Act::Trick(Trick::LongFrame)) { LONGEST } else { 300 };
        for attempt in 0..20 {
            // Far from the IDs of all streams that attacks use.
            let stream = wire.first_id() + 2 * (1_000_000 + attempt);
            let length = wire.draw(longest) as usize;
            let expected = answer(length);
            let is_over = |wire: &Wire| wire.inbox.has_finished(stream) || wire.inbox.reset(stream).is_some();
            if wire.send(&data_frame(SYN | FIN, stream, &exchange(length))).await.is_err()
                || wire.until(is_over).await.is_err()
            {
                return false;
            }
            match wire.inbox.reset(stream) {
                None => return wire.inbox.bytes(stream) == expected,
                Some(RESOURCE_LIMIT) => self.runtime.sleep(Duration::from_millis(500)).await,
                Some(_) => return false,
            }
        }
        false
    }

    /// Returns the reasons that the victim reports for closing the connection, if it was closed.
    async fn reasons(&self, wire: &mut Wire, seen: &Seen) -> Vec<CloseReason> {
        let peer = self.identity.peer_id();
        // The attacker sends no more, so the victim need not wait.
        let _ = wire.hang_up().await;
        if seen.is_served {
            return Vec::new();
        }
        let looks = REPORT_TIMEOUT.as_millis() / 20;
        // The victim dials beside a silent connection. That dial can time out before the connection is reported.
        let is_second_dial =
            |reason: &CloseReason| matches!(reason, CloseReason::UpgradeTimeout) && !self.attack.expectation.is(reason);
        let mut reasons = Vec::new();
        for look in 0..looks {
            // An authenticated attacker is usually reported with its peer ID. It waits before it takes reasons without
            // one, and leaves them to attackers that were not authenticated.
            let is_stranger = self.attack.is_early() || look > looks / 2;
            let wanted = |reason: &CloseReason| is_stranger && self.attack.expectation.is(reason);
            reasons.extend(self.siege.take_reasons(self.victim, peer, &wanted));
            if !reasons.iter().all(is_second_dial) {
                break;
            }
            self.runtime.sleep(Duration::from_millis(20)).await;
        }
        reasons
    }

    fn judge(&self, seen: &Seen, reasons: &[CloseReason]) {
        let (siege, expectation) = (self.siege, self.attack.expectation);
        if !seen.is_over {
            let rule = if expectation.is_ended() { ENDED } else { SERVED };
            return siege.referee.blame(rule, format!("{self} is still running"));
        }
        if let Some(reason) = reasons.iter().find(|reason| !expectation.allows(reason)) {
            return siege.referee.blame(ENDED, format!("{self} was ended: {reason}"));
        }
        if let Some(reply) = seen.wrong_reply {
            return siege.referee.blame(SERVED, format!("{self} was served, but without this: {reply:?}"));
        }
        if seen.is_served || reasons.iter().any(|reason| expectation.is(reason)) {
            siege.count_met(self.attack, self.victim);
        } else if siege.is_calm && !reasons.iter().any(is_turned_away) {
            let rule = if expectation.is_ended() { ENDED } else { SERVED };
            return siege.referee.blame(rule, format!("{self} ended unexpectedly: {reasons:?}"));
        }
        // A flood may be cut off before the attacker has read the GoAway.
        let is_short = matches!((self.attack.act, expectation), (Act::Frames { .. }, Expected::Violation(_)));
        if siege.is_calm && is_short && reasons.iter().any(|reason| expectation.is(reason)) && !seen.was_told {
            siege.referee.blame(TOLD, format!("{self} received no GoAway"));
        }
    }
}

impl std::fmt::Display for Strike<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "'{}' on node {} as {:?}", self.attack.name, self.victim.place + 1, self.role())
    }
}

/// The victim refused the attacker regardless of its behaviour, or closes all its connections.
fn is_turned_away(reason: &CloseReason) -> bool {
    matches!(reason, CloseReason::Denied(_) | CloseReason::Local | CloseReason::DrainTimeout)
}

fn is_kept(wire: &Wire, reply: Reply) -> bool {
    let place = Place { first: wire.first_id(), round: 0, streams: 1 };
    let stream = reply.stream.map(|stream| place.id(stream));
    let said = wire.inbox.heard().iter().filter(|heard| {
        (heard.kind, heard.flags, heard.length) == (reply.kind, reply.flags, reply.length)
            && stream.is_none_or(|stream| stream == heard.stream)
    });
    matches!((said.count(), reply.times), (0, Times::Never) | (1, Times::Once) | (1.., Times::Often))
}
