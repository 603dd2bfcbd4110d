//! An election without a quorum.
//!
//! A host that hears no leader for 3 s claims the next term. A leader repeats its claim each second.
//!
//! * Bug: a claim succeeds if no host objects, so silence counts as consent.
//! * Exposed by: a partition that outlasts the timeout. Each side then has a leader.
//! * Fix: a claim needs the votes of a majority.

use std::{sync::Mutex, time::Duration};

use futures_util::{future::join, lock::Mutex as AsyncMutex};
use septa_core::Instant;
use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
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

pub(crate) struct Election {
    is_fixed: bool,
    /// The newest claim that has succeeded.
    newest: Mutex<Claim>,
}

impl App for Election {
    const NAME: &str = "election";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "there is one leader at a time";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed, newest: Mutex::default() }
    }

    async fn run(&self, host: &Host) {
        let voter = AsyncMutex::new(Voter { vote: host.load("vote").await, deadline: next_deadline(host) });
        let answer = async {
            loop {
                let (claim, reply) = host.next_request().await;
                reply.send(&vote(host, &voter, claim).await);
            }
        };
        let campaign = async {
            loop {
                let Voter { vote, deadline } = *voter.lock().await;
                if host.runtime.now() < deadline {
                    host.sleep(host.until(deadline)).await;
                    continue;
                }
                while self.claim(host, &voter, Claim { term: vote.term + 1, leader: host.number }).await {
                    host.progress();
                    host.sleep(SECOND).await;
                }
            }
        };
        join(answer, campaign).await;
    }
}

impl Election {
    async fn claim(&self, host: &Host, voter: &AsyncMutex<Voter>, claim: Claim) -> bool {
        let before = *self.newest.lock().unwrap();
        if !vote(host, voter, claim).await {
            return false;
        }
        let votes: Vec<bool> = host.ask_all(&host.others(), &claim).await;
        let in_favour = 1 + votes.iter().filter(|vote| **vote).count() as u32;
        let leads = if self.is_fixed { in_favour > Self::HOSTS / 2 } else { !votes.contains(&false) };

        let mut newest = self.newest.lock().unwrap();
        if leads && claim != before && claim.term <= before.term {
            host.blame(format!("{claim:?} succeeded after {before:?}"));
        } else if leads && claim.term > newest.term {
            *newest = claim;
        }
        leads
    }
}

/// Votes for one leader in each term, and never in an older term.
async fn vote(host: &Host, voter: &AsyncMutex<Voter>, claim: Claim) -> bool {
    let mut voter = voter.lock().await;
    if claim.term > voter.vote.term {
        host.save("vote", &claim).await;
        voter.vote = claim;
    }
    if claim == voter.vote {
        voter.deadline = next_deadline(host);
    }
    claim == voter.vote
}

/// The random part keeps hosts from splitting the vote again and again.
fn next_deadline(host: &Host) -> Instant {
    host.after(TIMEOUT + Duration::from_millis(host.random(1500)))
}
