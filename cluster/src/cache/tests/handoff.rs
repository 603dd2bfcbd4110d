use super::*;

const KEYS: usize = 100;

/// Writes more than fits into the unconfirmed copies of a link.
fn write_all(net: &mut Net, node: usize) {
    keys().take(KEYS).for_each(|key| net.put(node, &key, &"x".repeat(10_000)));
}

fn assert_all_placed(net: &mut Net) {
    net.tell_all();
    net.flush();
    keys().take(KEYS).for_each(|key| net.assert_only_on_owners(&key));
}

#[test]
fn a_joiner_is_filled_when_it_has_its_share() {
    let mut net = Net::new(1);
    write_all(&mut net, 0);
    let joiner = net.add(Joining);
    while !net.cache(joiner).is_filled() {
        assert!(net.deliver(|| true));
    }
    assert_eq!(net.cache(joiner).stats().entries, KEYS);
}

#[test]
fn a_joiner_alone_does_not_report_a_miss() {
    let mut net = Net::new(1);
    net.put(0, b"key", "value");
    net.paused.insert(0);
    let joiner = net.add(Joining);
    assert_eq!(net.get(joiner, b"key"), Outcome::Failed(Error::Unavailable));
}

#[test]
fn both_owners_can_leave_at_once() {
    let mut net = Net::new(4);
    write_all(&mut net, 0);
    net.members.extend([(0, Leaving), (1, Leaving)]);
    net.tell_all();
    while !(net.cache(0).is_handed_off() && net.cache(1).is_handed_off()) {
        assert!(net.deliver(|| true));
    }
    for leaver in [0, 1] {
        net.isolate(leaver);
        net.members.remove(&leaver);
    }
    assert_all_placed(&mut net);
}

#[test]
fn all_can_leave_at_once() {
    let mut net = Net::new(3);
    write_all(&mut net, 0);
    net.members.values_mut().for_each(|status| *status = Leaving);
    net.tell_all();
    assert!((0..3).all(|node| net.cache(node).is_handed_off()));
}

#[test]
fn old_owners_drop_a_segment_after_the_new_ones_have_confirmed_it() {
    let mut net = Net::new(2);
    write_all(&mut net, 0);
    net.add(Active);
    net.add(Active);
    assert_all_placed(&mut net);
}

#[test]
fn the_copies_of_a_lost_member_are_restored_without_reads() {
    let mut net = Net::new(4);
    write_all(&mut net, 0);
    for lost in 0..3 {
        net.isolate(lost);
        assert!(!net.cache(3).is_settled());
        net.members.remove(&lost);
        assert_all_placed(&mut net);
    }
}

#[test]
fn the_debts_of_a_lost_holder_pass_to_the_others() {
    let mut net = Net::new(2);
    net.unlink(0, 1);
    write_all(&mut net, 0);
    net.add(Joining);
    net.flush();
    net.isolate(0);
    net.members.remove(&0);
    net.tell_all();
    net.flush();
    assert_ne!(net.cache(2).stats().entries, 0);
    assert_eq!(net.cache(1).stats().entries, net.cache(2).stats().entries);
}

#[test]
fn a_write_under_an_old_view_reaches_the_new_owner() {
    let mut net = Net::new(4);
    let key = &net.key();
    net.members.insert(0, Leaving);
    let keeps_old_view = {
        net.tell(0);
        if net.cache(0).owners("prices", key).contains(&id(2)) { 3 } else { 2 }
    };
    net.others(keeps_old_view).into_iter().for_each(|node| net.tell(node));
    net.put(keeps_old_view, key, "value");
    assert!(net.others(keeps_old_view).into_iter().all(|node| net.cache(node).holds(net.now, "prices", key)));
}

#[test]
fn a_copy_expires_with_its_original() {
    let mut net = Net::new(1);
    net.bucket.ttl = Duration::from_secs(1);
    net.put(0, b"key", "value");
    net.pass(500);
    net.add(Active);
    net.pass(490);
    net.isolate(0);
    assert_eq!(net.get(1, b"key"), value("value"));
    net.pass(10);
    assert_eq!(net.get(1, b"key"), Outcome::Miss);
}

#[test]
fn copies_reach_both_owners_although_their_sender_dies_between_them() {
    for status in [Leaving, Active] {
        let mut net = Net::new(1);
        write_all(&mut net, 0);
        net.members.insert(0, status);
        net.stalled.insert((0, 2));
        net.add(Active);
        net.add(Active);
        net.flush();
        net.isolate(0);
        net.members.remove(&0);
        net.tell_all();
        net.flush();
        assert_ne!(net.cache(1).stats().entries, 0);
        assert_eq!(net.cache(1).stats().entries, net.cache(2).stats().entries, "{status}");
    }
}

#[test]
fn a_write_outlasts_the_lease_of_an_owner_that_has_not_heard_of_its_replacement() {
    let mut net = Net::new(2);
    write_all(&mut net, 0);
    net.add(Joining);
    net.flush();
    net.stalled.extend([(1, 0), (2, 0)]);
    net.members.insert(2, Active);
    net.tell(1);
    net.tell(2);
    let key = &keys().take(KEYS).find(|key| net.cache(2).owners("prices", key) == [id(1), id(2)]).unwrap();
    net.put(2, key, "new");
    let get = net.begin(0, Command::Get { key, tag: TAG });
    net.stalled.clear();
    assert!(net.wait(get) == value("new"));
}

#[test]
fn a_leaver_waits_for_its_earlier_reads_and_fails_what_runs_at_its_departure() {
    let mut net = Net::new(3);
    let key = &net.key();
    net.request(2, Command::Get { key, tag: TAG }).unwrap();
    net.members.values_mut().for_each(|status| *status = Leaving);
    net.tell_all();
    assert!(!net.cache(2).is_handed_off());
    net.flush();
    let get = net.request(2, Command::Get { key, tag: TAG }).unwrap();
    assert!(net.cache(2).is_handed_off());
    let remove = net.request(2, Command::Remove { key }).unwrap();
    let (cache, clock) = &mut net.nodes[2];
    cache.handle_departure(net.now, clock);
    net.isolate(2);
    assert_eq!([net.wait(get), net.wait(remove)], [Error::Left, Error::Unavailable].map(Outcome::Failed));
}

#[test]
fn a_read_reports_no_miss_while_unreachable_holders_have_all_copies() {
    for (size, old_status, new_status) in [(1, Active, Leaving), (1, Leaving, Leaving), (2, Leaving, Active)] {
        let mut net = Net::new(size);
        net.put(0, b"key", "value");
        net.members.values_mut().for_each(|status| *status = old_status);
        let newcomer = net.spawn(new_status);
        net.tell_all();

        let get = net.begin(newcomer, Command::Get { key: b"key", tag: TAG });
        net.pass(1000);
        net.link(0, newcomer);
        assert_eq!(net.wait(get), value("value"), "{size} {old_status}, and one {new_status}");
    }
}

#[test]
fn one_unreachable_leaver_delays_no_miss() {
    let mut net = Net::new(2);
    net.members.insert(0, Leaving);
    net.tell_all();
    net.isolate(0);

    let get = net.begin(1, Command::Get { key: b"key", tag: TAG });
    assert_eq!(net.outcomes.remove(&get), Some(Outcome::Miss));
}

#[test]
fn a_newcomer_that_leaves_before_it_finds_the_cluster_reports_no_miss() {
    let mut net = Net::new(0);
    net.add(Joining);
    let get = net.begin(0, Command::Get { key: b"key", tag: TAG });

    net.members.insert(0, Leaving);
    net.tell_all();
    assert!(net.cache(0).is_handed_off());
    assert_eq!(net.wait(get), Outcome::Failed(Error::Unavailable));
}
