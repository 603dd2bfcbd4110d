//! A vote that is not persisted.
//!
//! Host 4 registers names for users. Each of three voters votes for the first user who asks for a name, and a user with
//! a majority owns it.
//!
//! * Bug: votes are only in memory, because the other voters are expected to outvote one that has forgotten.
//! * Exposed by: crashes of two voters, even far apart, or of one if another had missed the vote.
//! * Fix: a voter stores its vote before it answers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const VOTERS: [u32; 3] = [1, 2, 3];
const MAJORITY: usize = 2;
const NAMES: u64 = 40;

#[derive(Serialize, Deserialize)]
struct Register {
    name: String,
    user: u64,
}

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The user to whom each name was given.
    owners: BTreeMap<String, u64>,
}

pub(crate) struct ForgottenVote {
    is_fixed: bool,
}

impl App for ForgottenVote {
    const NAME: &str = "forgotten-vote";
    const HOSTS: u32 = 4;
    const PROMISE: &str = "a name has one owner";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if VOTERS.contains(&host.number) { self.vote(host).await } else { self.register(host).await }
    }
}

impl ForgottenVote {
    async fn vote(&self, host: &Host) {
        let mut votes: BTreeMap<String, u64> = files::load(&host.cx, "votes").await;
        loop {
            let (Register { name, user }, reply) = host.next_request().await;
            if !votes.contains_key(&name) {
                votes.insert(name.clone(), user);
                if self.is_fixed {
                    files::save(&host.cx, "votes", &votes).await;
                }
            }
            reply.send(&(votes[&name] == user));
        }
    }

    async fn register(&self, host: &Host) {
        loop {
            host.cx.sleep(SECOND).await;
            let name = format!("name {}", host.cx.random(0..NAMES));
            let user = host.cx.random(0..u64::MAX);
            let votes: Vec<bool> = host.ask_all(&VOTERS, &Register { name: name.clone(), user }).await;

            let in_favour = votes.iter().filter(|vote| **vote).count();
            if in_favour >= MAJORITY {
                let earlier = host.cx.shared(|records: &mut Records| records.owners.insert(name.clone(), user));
                if let Some(owner) = earlier {
                    host.blame(format!("{name} was given to user {owner} and to user {user}"));
                }
            }
            if votes.len() >= MAJORITY {
                host.progress();
            }
        }
    }
}
