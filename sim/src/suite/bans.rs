//! Checks that a manual ban on each node expires on time despite clock faults.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{
    Instant,
    node::{Event, Prefix},
};

use super::{
    cluster::{Cluster, Member, Options},
    coverage,
    setup::lock,
};
use crate::Failed;

const TOO_EARLY: &str = "a ban does not expire early";
const AS_SAID: &str = "a ban has the requested expiry time";
const OVER: &str = "a ban ends";

/// Long enough to outlast crashes, and short enough to expire before the final checks.
const LENGTH: Duration = Duration::from_secs(30);
/// How late a node can notice the expiry: both its timer and the task that it wakes may be late.
const SLACK: Duration = Duration::from_secs(3);
/// An address without a host (RFC 5737).
const NOBODY: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1));

/// The places and lives of the nodes that reported an expiry.
type Over = Arc<Mutex<BTreeSet<(usize, u32)>>>;

/// Makes each life of each node add a ban, unless it restored one.
pub(super) fn begin(options: &mut Options) {
    let over: Over = Arc::default();
    let seen = over.clone();
    options.on_start = Arc::new(move |member: Member| {
        let (node, now) = (&member.node, member.node.runtime().now());
        let is_new = node.bans().is_empty();
        if is_new {
            // It may be shutting down.
            if member.is_quiet() {
                return;
            }
            if let Err(error) = node.ban(Prefix::host(NOBODY), Some(LENGTH)) {
                return member.referee().blame("an address can be banned", error.to_string());
            }
        }
        let (bans, latest) = (node.bans(), now.saturating_add(LENGTH));
        let ends = bans.first().and_then(|ban| ban.ends).filter(|_| bans.len() == 1);
        // A restored ban has already run for a while.
        match ends.filter(|ends| if is_new { *ends == latest } else { *ends <= latest }) {
            Some(ends) => {
                member.tell_ban(ends);
                member.spawn("ban", see_end(member.clone(), ends, seen.clone()));
            }
            None => member.referee().blame(AS_SAID, format!("it is {now:?} on node {}: {bans:?}", member.place + 1)),
        }
    });
    options.on_event = Arc::new(move |member, event| {
        let Event::Unbanned { ban } = event else { return };
        lock(&over).insert((member.place, member.life));
        member.cover(coverage::UNBANNED);
        let now = member.node.runtime().now();
        if ban.ends.is_none_or(|ends| now < ends) {
            member.referee().blame(TOO_EARLY, format!("it is {now:?} on node {}: {ban:?}", member.place + 1));
        }
    });
}

/// Checks soon after the local expiry time, before an unrelated wake-up can hide a missing one.
async fn see_end(member: Member, ends: Instant, over: Over) {
    let left = ends.saturating_duration_since(member.node.runtime().now());
    member.sleep(left + SLACK).await;
    // After a pause the clock jumps, and all timers are due at the same instant.
    member.sleep(SLACK).await;
    let (bans, is_told) = (member.node.bans(), lock(&over).contains(&(member.place, member.life)));
    if !(bans.is_empty() && is_told) && member.node.live_tasks() > 0 {
        let now = member.node.runtime().now();
        member.referee().blame(OVER, format!("it is {now:?} on node {}, told {is_told}: {bans:?}", member.place + 1));
    }
}

/// Checks that no calendar jump has extended a ban.
pub(super) fn are_over(cluster: &Cluster<'_>) -> Result<(), Failed> {
    match cluster.nodes().find(|node| !node.bans().is_empty()) {
        Some(node) => {
            Err(Failed::Unmet { wish: OVER.to_owned(), why: format!("{} has {:?}", node.peer_id(), node.bans()) })
        }
        None => Ok(()),
    }
}
