//! The evidence about one public address.

use alloc::collections::BTreeMap;
use core::time::Duration;

use septa_core::{Instant, node::Prefix};

/// Net number of answers that decide, if there are that many networks with a server.
const QUORUM: usize = 3;
/// Maximum number of answers and running tests for one address.
const MAX_ANSWERS: usize = 5;
/// How long an answer counts.
pub(crate) const RETEST: Duration = Duration::from_secs(3600);
/// How long a server that gave no evidence is left alone, and how long a verdict outlasts its answers.
const GRACE: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Test {
    Running,
    /// Timeouts and refusals say nothing about the address.
    NoEvidence {
        until: Instant,
    },
    Answered {
        is_reachable: bool,
        until: Instant,
    },
}

/// The tests of an address, one for each network of servers, and their result. Bounded by the rate of tests.
#[derive(Default, Debug)]
pub(crate) struct Verdict {
    tests: BTreeMap<Prefix, Test>,
    /// Whether the address is reachable, and when that expires.
    decided: Option<(bool, Instant)>,
}

impl Verdict {
    pub(crate) fn is_reachable(&self) -> Option<bool> {
        self.decided.map(|(is_reachable, _)| is_reachable)
    }

    /// Whether a server in `network` should be asked, of servers in `networks` networks.
    pub(crate) fn wants(&self, network: &Prefix, networks: usize) -> bool {
        let running = self.tests.values().filter(|test| **test == Test::Running).count();
        let yes = self.answers(true);
        let no = self.answers(false);
        let is_open = yes.abs_diff(no).saturating_add(running) < quorum(networks);
        is_open && yes.saturating_add(no).saturating_add(running) < MAX_ANSWERS && !self.tests.contains_key(network)
    }

    pub(crate) fn begin(&mut self, network: Prefix) {
        self.tests.insert(network, Test::Running);
    }

    pub(crate) fn end(&mut self, now: Instant, network: Prefix, answer: Option<bool>, networks: usize) {
        let Some(is_reachable) = answer else {
            self.tests.insert(network, Test::NoEvidence { until: now.saturating_add(GRACE) });
            return;
        };
        let until = now.saturating_add(RETEST);
        self.tests.insert(network, Test::Answered { is_reachable, until });
        self.decide(networks);
    }

    /// Decides if the answers reach the quorum, which also happens when a server leaves.
    pub(crate) fn decide(&mut self, networks: usize) {
        let yes = self.answers(true);
        let no = self.answers(false);
        if yes.abs_diff(no) >= quorum(networks) {
            let answered = self.tests.values().filter(|test| matches!(test, Test::Answered { .. }));
            self.decided = answered.filter_map(Test::until).max().map(|until| (yes > no, until.saturating_add(GRACE)));
        }
    }

    /// Forgets the answers. The verdict stands until new ones decide, or it expires.
    pub(crate) fn retest(&mut self) {
        self.tests.retain(|_, test| *test == Test::Running);
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.tests.retain(|_, test| test.until().is_none_or(|until| now < until));
        self.decided.take_if(|(_, until)| *until <= now);
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let decided = self.decided.map(|(_, until)| until);
        self.tests.values().filter_map(Test::until).chain(decided).min()
    }

    fn answers(&self, wanted: bool) -> usize {
        let is_wanted = |test: &&Test| matches!(test, Test::Answered { is_reachable, .. } if *is_reachable == wanted);
        self.tests.values().filter(is_wanted).count()
    }
}

impl Test {
    fn until(&self) -> Option<Instant> {
        match self {
            Self::Running => None,
            Self::NoEvidence { until } | Self::Answered { until, .. } => Some(*until),
        }
    }
}

fn quorum(networks: usize) -> usize {
    networks.clamp(1, QUORUM)
}
