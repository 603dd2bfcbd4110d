//! Messages among members.

use std::iter::from_fn;

use septa_cluster::{SubscriptionId, TopicEvent};

use super::large::large;
use crate::network::{MS, Network, SECOND, scenario};

fn subscribe(net: &mut Network, node: usize) -> SubscriptionId {
    net.call(node, |instance, _| instance.subscribe("news")).unwrap()
}

fn publish(net: &mut Network, node: usize, number: u8, len: usize) {
    net.call(node, |instance, _| instance.publish("news", &vec![number; len])).unwrap();
}

/// Returns the numbers of the messages, and the lengths of the gaps.
fn read(net: &mut Network, node: usize, id: SubscriptionId) -> Vec<Result<u8, u64>> {
    let number = |event| match event {
        TopicEvent::Message(message) => Ok(message.data[0]),
        TopicEvent::Missed(count) => Err(count),
    };
    net.call(node, |instance, _| from_fn(|| instance.poll_topic(id)).map(number).collect())
}

fn assert_order_through_a_crash(net: &mut Network) {
    let ids = Vec::from_iter(net.running().into_iter().map(|node| subscribe(net, node)));
    for number in 0..200 {
        publish(net, usize::from(number % 2), number, 10);
        net.call(0, |instance, _| instance.publish("other", &[0])).unwrap();
        if number == 20 {
            net.crash(2);
        }
        net.run_up_to(150 * MS);
    }
    net.run(SECOND);
    for node in net.running() {
        let mut numbers = read(net, node, ids[node]);
        numbers.sort_by_key(|number| number.unwrap() % 2);
        assert_eq!(numbers, Vec::from_iter((0..200).step_by(2).chain((1..200).step_by(2)).map(Ok)));
    }
}

/// The sender has never published before, and does not afterwards. In a large cluster, it is no neighbour.
fn assert_report_after_a_partition(net: &mut Network, sender: usize) {
    let (id, rest) = (subscribe(net, 1), Vec::from_iter(net.running().into_iter().filter(|node| *node != 1)));
    net.partition(&rest, &[1]);
    net.run(15 * SECOND);
    (0..3).for_each(|number| publish(net, sender, number, 1));
    net.heal();
    net.settle();
    let newcomer = net.start();
    let late = subscribe(net, newcomer);
    net.run(5 * SECOND);
    assert_eq!((read(net, 1, id), read(net, newcomer, late)), (vec![Err(3)], vec![]));
}

fn assert_bounds_in_a_burst(net: &mut Network, reader: usize) {
    let [near, far] = [0, reader].map(|node| subscribe(net, node));
    net.call(0, |instance, _| (0..100).for_each(|number| instance.publish("news", &[number; 1 << 16]).unwrap()));
    net.run(5 * SECOND);
    // 4 MiB wait for a reader, and 1 MiB for a link.
    for (node, id, kept) in [(0, near, 63), (reader, far, 16)] {
        assert_eq!(read(net, node, id), Vec::from_iter((0..kept).map(Ok).chain([Err(100 - u64::from(kept))])));
    }
}

#[test]
fn messages_arrive_once_and_in_the_order_of_their_sender() {
    scenario(|net| {
        net.form(3);
        assert_order_through_a_crash(net);
    });
}

#[test]
fn messages_that_a_partition_has_lost_are_reported() {
    scenario(|net| {
        net.form(3);
        assert_report_after_a_partition(net, 0);
    });
}

#[test]
fn a_slow_reader_or_link_holds_a_bounded_amount_and_learns_what_it_missed() {
    scenario(|net| {
        net.form(3);
        assert_bounds_in_a_burst(net, 1);
    });
}

#[test]
fn forwarded_messages_keep_their_order_and_losses_are_reported() {
    large(|net| {
        let far = (3..).find(|&node| !net.swarm.neighbours(node).any(|other| other < 2)).unwrap();
        assert_bounds_in_a_burst(net, far);
        assert_order_through_a_crash(net);
        assert_report_after_a_partition(net, far);
    });
}

#[test]
fn a_member_sends_its_last_messages_before_it_leaves() {
    scenario(|net| {
        net.form(3);
        let id = subscribe(net, 1);
        (0..15).for_each(|number| publish(net, 0, number, 1 << 16));
        net.leave(0);
        net.run(2 * SECOND);
        assert_eq!(read(net, 1, id), Vec::from_iter((0..15).map(Ok)));
    });
}
