use super::*;
use crate::{
    Identity,
    node::{MAX_MERGED_PEERS, MergedLosses, UndeliveredCause},
};

const NEWS: ProtocolId = ProtocolId::from_static("/news/1");

fn peer(number: usize) -> PeerId {
    let mut multihash = Identity::from_ed25519_seed([1; 32]).peer_id().as_bytes().to_vec();
    let end = multihash.len() - 8;
    multihash[end..].copy_from_slice(&(number as u64).to_be_bytes());
    PeerId::from_bytes(&multihash).unwrap()
}

fn lost_response(peer: PeerId, messages: u64) -> Event {
    Event::Undelivered(Undelivered::new(Some(peer), Some(NEWS), messages, UndeliveredCause::Broken))
}

/// Records a loss that a call can return, and returns its count.
fn lose(losses: &mut Losses, peer: PeerId) -> Unreturned {
    let mut report = Undelivered::new(Some(peer), Some(NEWS), 1, UndeliveredCause::Broken);
    report.unreturned.add(1);
    losses.record(&Event::Undelivered(report.clone()));
    report.unreturned
}

#[test]
fn a_lost_response_counts_only_during_the_shutdown() {
    let mut losses = Losses::default();
    losses.record(&lost_response(peer(0), 1));
    assert_eq!(losses.summary(), None);

    losses.begin_shutdown();
    losses.record(&lost_response(peer(0), 1));
    losses.handle_all_taken(0);
    assert_eq!(losses.summary().unwrap().protocols, [NEWS]);
}

#[test]
fn a_returned_loss_does_not_excuse_another_of_its_peer() {
    let mut losses = Losses::default();
    let first = lose(&mut losses, peer(0));
    let second = lose(&mut losses, peer(0));

    first.return_one();
    assert!(losses.summary().is_some());
    second.return_one();
    assert_eq!(losses.summary(), None);
}

#[test]
fn a_subscription_clears_only_the_losses_since_its_beginning() {
    let mut losses = Losses::default();
    lose(&mut losses, peer(0));
    let since = losses.position();
    lose(&mut losses, peer(0));
    lose(&mut losses, peer(1));

    for number in [0, 1] {
        losses.handle_taken(since, Some(peer(number)), Some(&NEWS));
    }
    losses.handle_all_taken(since);
    let left = losses.summary().unwrap().undelivered;
    assert_eq!(left.iter().map(|report| report.peer).collect::<Vec<_>>(), [Some(peer(0))]);
}

#[test]
fn the_losses_of_one_peer_take_bounded_memory() {
    let mut losses = Losses::default();
    let held: Vec<_> = (0..3 * MAX_RETURNABLE).map(|_| lose(&mut losses, peer(0))).collect();

    let (_, earlier) = losses.earlier.rows().next().unwrap();
    assert!(earlier.returnable.len() <= MAX_RETURNABLE);
    assert_eq!(losses.summary().unwrap().undelivered[0].messages, held.len() as u64);
}

#[test]
fn losses_beyond_the_limit_of_peers_are_counted_until_calls_return_them() {
    let mut losses = Losses::default();
    let held: Vec<_> = (0..MAX_MERGED_PEERS + 10).map(|number| lose(&mut losses, peer(number))).collect();
    let summary = losses.summary().unwrap();
    assert_eq!(summary.undelivered.len() as u64 + summary.omitted, MAX_MERGED_PEERS as u64 + 1);

    let mut held = held.into_iter();
    for unreturned in held.by_ref().take(MAX_MERGED_PEERS) {
        unreturned.return_all();
    }
    assert_eq!(losses.summary().unwrap().undelivered[0].cause, UndeliveredCause::Merged);
    held.for_each(Unreturned::return_all);
    assert_eq!(losses.summary(), None);
}

#[test]
fn a_full_queue_merges_by_peer_and_protocol_and_counts_further_peers() {
    let mut merged = MergedLosses::default();
    assert_eq!(merged.push(Event::Woke), Some(Event::Woke));
    for _ in 0..3 {
        for number in 0..MAX_MERGED_PEERS + 5 {
            assert_eq!(merged.push(lost_response(peer(number), 2)), None);
        }
    }

    let mut events: Vec<_> = core::iter::from_fn(|| merged.pop()).collect();
    assert_eq!(events.pop(), Some(Event::Undelivered(Undelivered::new(None, None, 30, UndeliveredCause::Merged))));
    assert_eq!(events, Vec::from_iter((0..MAX_MERGED_PEERS).map(|number| lost_response(peer(number), 6))));
    assert!(merged.is_empty());
}
