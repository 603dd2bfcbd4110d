//! Records the calls, the losses and the shutdown of each node, and checks them against each other.

use std::{collections::BTreeMap, time::Duration};

use septa_core::{Instant, ProtocolId};

const NO_CUT: &str = "a shutdown that has cut off a call fails, and names its protocol";
const TOLD: &str = "a shutdown that has lost data fails, and names its protocol";
const USABLE: &str = "the node takes calls while its shutdown waits for others";
const CAUSE: &str = "a call that is cut off is told so";
const HEALTHY: &str = "a healthy run has no error";
const PROMPT: &str = "a healthy shutdown ends with the application's calls";

/// How long a healthy node can take after its last call, to finish the work of peers and to close its connections.
const MAX_CLOSING_TIME: Duration = Duration::from_secs(20);

/// A rule, and how it was broken.
pub(super) type Breach = (&'static str, String);

/// How a call has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    Done,
    /// The application has dropped or cancelled it.
    Cancelled,
    /// Its error says that the node was shut down.
    Closed,
    /// The same, and it has not begun.
    Refused,
    Failed(String),
}

#[derive(Debug)]
struct Call {
    node: u32,
    protocol: ProtocolId,
    #[expect(dead_code, reason = "it is for the text of a breach")]
    name: String,
    end: Option<(Instant, Outcome)>,
}

#[derive(Debug)]
struct Shutdown {
    began: Instant,
    deadline: Instant,
    /// When it has ended, and the protocols that its error names.
    end: Option<(Instant, Result<(), Vec<ProtocolId>>)>,
}

#[derive(Default)]
pub(super) struct Ledger {
    calls: Vec<Call>,
    losses: Vec<(u32, ProtocolId, String)>,
    shutdowns: BTreeMap<u32, Shutdown>,
    breach: Option<Breach>,
}

impl Ledger {
    /// Returns the number of the call.
    pub(super) fn begin_call(&mut self, node: u32, protocol: &ProtocolId, name: String) -> usize {
        self.calls.push(Call { node, protocol: protocol.clone(), name, end: None });
        self.calls.len() - 1
    }

    pub(super) fn end_call(&mut self, now: Instant, number: usize, outcome: Outcome) {
        let is_refused = outcome == Outcome::Refused;
        self.calls[number].end = Some((now, outcome));

        let call = &self.calls[number];
        let has_others = self.calls.iter().any(|other| other.node == call.node && other.end.is_none());
        let can_refuse = self.shutdowns.get(&call.node).is_some_and(|it| !has_others || now >= it.deadline);
        if is_refused && !can_refuse {
            self.blame(USABLE, format!("{call:?}"));
        }
    }

    /// Notes data that is gone although `node` had accepted it.
    pub(super) fn lose(&mut self, node: u32, protocol: &ProtocolId, what: String) {
        self.losses.push((node, protocol.clone(), what));
    }

    pub(super) fn begin_shutdown(&mut self, now: Instant, node: u32, deadline: Duration) {
        self.shutdowns.insert(node, Shutdown { began: now, deadline: now + deadline, end: None });
    }

    pub(super) fn end_shutdown(&mut self, now: Instant, node: u32, result: Result<(), Vec<ProtocolId>>) {
        self.shutdowns.get_mut(&node).unwrap().end = Some((now, result));
    }

    /// Whether the shutdown of `node` has ended before its deadline.
    pub(super) fn had_enough_time(&self, node: u32) -> bool {
        let shutdown = &self.shutdowns[&node];
        shutdown.end.as_ref().is_some_and(|(at, _)| *at < shutdown.deadline)
    }

    /// Notes that a rule is broken. A story can have rules of its own.
    pub(super) fn blame(&mut self, rule: &'static str, how: String) {
        self.breach.get_or_insert((rule, how));
    }

    /// Counts the calls that a shutdown has waited for, and those that it has cut off.
    pub(super) fn coverage(&self) -> (usize, usize) {
        let mut awaited = 0;
        let mut cut = 0;
        for call in &self.calls {
            match (&call.end, self.shutdowns.get(&call.node)) {
                (Some((at, Outcome::Done)), Some(shutdown)) if *at > shutdown.began => awaited += 1,
                (Some((_, Outcome::Closed)), _) => cut += 1,
                _ => {}
            }
        }
        (awaited, cut)
    }

    pub(super) fn check(&self, is_healthy: bool) -> Result<(), Breach> {
        for call in &self.calls {
            let shutdown = self.shutdowns.get(&call.node);
            let (at, outcome) = call.end.as_ref().expect("a story awaits its calls");
            let rule = match outcome {
                Outcome::Closed if !self.is_named(call.node, &call.protocol) => NO_CUT,
                Outcome::Failed(_) if shutdown.is_some_and(|shutdown| *at >= shutdown.deadline) => CAUSE,
                Outcome::Closed | Outcome::Failed(_) if is_healthy => HEALTHY,
                _ => continue,
            };
            return Err((rule, format!("{call:?}; {shutdown:?}")));
        }

        for (node, protocol, what) in &self.losses {
            if is_healthy || !self.is_named(*node, protocol) {
                let rule = if is_healthy { HEALTHY } else { TOLD };
                return Err((rule, format!("node {node} has lost {what}; {:?}", self.shutdowns.get(node))));
            }
        }

        for (node, shutdown) in self.shutdowns.iter().filter(|_| is_healthy) {
            let (ended, result) = shutdown.end.as_ref().expect("a story awaits its shutdowns");
            let calls = self.calls.iter().filter(|call| call.node == *node);
            let idle_since = calls.filter_map(|call| Some(call.end.as_ref()?.0)).fold(shutdown.began, Ord::max);
            if result.is_err() || *ended > idle_since + MAX_CLOSING_TIME {
                let rule = if result.is_err() { HEALTHY } else { PROMPT };
                return Err((rule, format!("node {node}, idle since {idle_since:?}: {shutdown:?}")));
            }
        }
        self.breach.clone().map_or(Ok(()), Err)
    }

    fn is_named(&self, node: u32, protocol: &ProtocolId) -> bool {
        let end = self.shutdowns.get(&node).and_then(|shutdown| shutdown.end.as_ref());
        matches!(end, Some((_, Err(protocols))) if protocols.contains(protocol))
    }
}
