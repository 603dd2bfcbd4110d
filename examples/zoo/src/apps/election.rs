//! An election without a quorum.
//!
//! A host that hears no leader for 3 s claims the next term. A leader repeats its claim each second.
//!
//! * Bug: a claim succeeds if no host objects, so silence counts as consent.
//! * Exposed by: a partition that outlasts the timeout. Each side then has a leader.
//! * Fix: a claim needs the votes of a majority.

use std::time::Duration;

use futures_util::{future::join, lock::Mutex};
use septa::Instant;
use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, PartialEq, Default, Debug, Serialize, Deserialize)]
struct Claim {
    term: u64,
    leader: u32,
}

struct Voter {
    vote: Claim,
    deadline: Instant,
}

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The newest claim that has succeeded.
    newest: Claim,
}

pub(crate) struct Election {
    is_fixed: bool,
}

impl App for Election {
    const NAME: &str = "election";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "there is one leader at a time";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        let voter = Mutex::new(Voter { vote: files::load(&host.cx, "vote").await, deadline: next_deadline(host) });

        let answer = async {
            loop {
                let (claim, reply) = host.next_request().await;
                let is_granted = vote(host, &voter, claim).await;
                reply.send(&is_granted);
            }
        };
        let campaign = async {
            loop {
                let Voter { vote, deadline } = *voter.lock().await;
                if host.cx.now() < deadline {
                    host.cx.sleep(host.until(deadline)).await;
                    continue;
                }
                while self.claim(host, &voter, Claim { term: vote.term + 1, leader: host.number }).await {
                    host.progress();
                    host.cx.sleep(SECOND).await;
                }
            }
        };
        join(answer, campaign).await;
    }
}

impl Election {
    async fn claim(&self, host: &Host, voter: &Mutex<Voter>, claim: Claim) -> bool {
        let before = host.cx.shared(|records: &mut Records| records.newest);
        if !vote(host, voter, claim).await {
            return false;
        }

        let votes: Vec<bool> = host.ask_all(&host.others, &claim).await;
        let in_favour = 1 + votes.iter().filter(|vote| **vote).count() as u32;
        let leads = if self.is_fixed { in_favour > Self::HOSTS / 2 } else { !votes.contains(&false) };

        let newest = host.cx.shared(|records: &mut Records| records.newest);
        if leads && claim != before && claim.term <= before.term {
            host.blame(format!("{claim:?} succeeded after {before:?}"));
        } else if leads && claim.term > newest.term {
            host.cx.shared(|records: &mut Records| records.newest = claim);
        }
        leads
    }
}

/// Votes for one leader in each term, and never in an older term.
async fn vote(host: &Host, voter: &Mutex<Voter>, claim: Claim) -> bool {
    let mut voter = voter.lock().await;
    if claim.term > voter.vote.term {
        files::save(&host.cx, "vote", &claim).await;
        voter.vote = claim;
    }
    if claim == voter.vote {
        voter.deadline = next_deadline(host);
    }
    claim == voter.vote
}

/// The random part keeps hosts from splitting the vote again and again.
fn next_deadline(host: &Host) -> Instant {
    host.after(TIMEOUT + Duration::from_millis(host.cx.random(0..1500)))
}
