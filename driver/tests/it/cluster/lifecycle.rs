//! Joining, leaving, events and problems.

use std::{assert_matches, iter, num::NonZeroU32};

use futures_util::{FutureExt, future::join_all};
use septa_driver::cluster::{
    CacheOptions, Cluster, Error, Event, Events, JoinError, Key, LeaveError, MemberEvent, Problem, Refusal,
};
use septa_sim::plan::{Fault, Timed};

use super::{SECOND, Site, options};

fn unread(events: &mut Events) -> Vec<Event> {
    iter::from_fn(|| events.next().now_or_never()?).collect()
}

#[test]
fn pods_that_start_together_find_each_other_by_one_name() {
    let site = Site::new(1..=3);
    site.simulation.add_name("shop-headless", (1..=3).map(|host| site.simulation.ip(host)).collect());
    let options = options(1).seeds(["/dns4/shop-headless/tcp/4001".parse().unwrap()]);
    let pods = site.run(join_all(site.nodes.iter().map(|node| Cluster::join(node, options.clone()))));
    assert!(pods.iter().all(|pod| pod.as_ref().unwrap().members().len() == 3));
    assert_eq!(site.run(join_all(pods.iter().flatten().map(Cluster::leave))), [Ok(()); 3]);
}

#[test]
fn members_see_each_others_labels() {
    let site = Site::new(1..=2);
    let first = site.join(0, options(1)).unwrap();
    let second = site.join(1, options(1).zone("b").version("1.2").meta("http", "80").meta("old", "")).unwrap();
    second.set_meta("role", "worker").unwrap();
    second.remove_meta("old").unwrap();
    assert_matches!(second.set_meta("role", "x".repeat(4096)), Err(Error::Meta(_)));
    site.wait(1);
    let seen = first.members().into_iter().find(|member| member.peer == site.nodes[1].peer_id()).unwrap();
    assert_eq!(format!("{} {} {:?}", seen.zone, seen.version, seen.meta), r#"b 1.2 {"http": "80", "role": "worker"}"#);
}

#[test]
fn a_wrong_key_fails_the_join_and_is_reported_once() {
    let site = Site::new(1..=2);
    let first = site.join(0, options(1)).unwrap();
    for _ in 0..2 {
        let error = site.join(1, options(2)).unwrap_err().to_string();
        assert!(error.contains("another key"), "{error}");
        site.simulation.reset_connections();
        site.wait(1);
    }
    let problem = Problem::Refused { peer: site.nodes[1].peer_id(), reason: Refusal::WrongKey };
    let _second = site.join(1, options(2).second_key(Key::from_bytes([1; 32]))).unwrap();
    site.wait(2);
    let mut events = unread(&mut first.events());
    events.retain(|event| matches!(event, Event::Problem(_) | Event::Resolved(_)));
    assert_eq!(events, [Event::Problem(problem.clone()), Event::Resolved(problem)]);
}

#[test]
fn a_silent_seed_fails_the_join_unless_the_instance_may_start_alone() {
    let site = Site::new(1..=2);
    site.run(site.nodes[0].shutdown_gracefully(SECOND)).unwrap();
    let error = site.join(1, options(1)).unwrap_err().to_string();
    assert!(error.contains("no seed answers"), "{error}");
    assert_eq!(site.join(1, options(1).start_alone(true)).unwrap().members().len(), 1);
}

#[test]
fn a_seed_that_restarts_with_another_key_starts_no_cluster_beside_the_old_one() {
    let site = Site::new(1..=2);
    let [first, _second] = [0, 1].map(|node| site.join(node, options(1)).unwrap());
    site.run(first.leave()).unwrap();
    let error = site.join(0, options(2)).unwrap_err().to_string();
    assert!(error.contains("another key"), "{error}");
}

#[test]
fn leave_fails_if_the_others_are_cut_off() {
    let site = Site::new(1..=2);
    let [first, _second] = [0, 1].map(|node| site.join(node, options(1)).unwrap());
    site.simulation.cut_network();
    first.state().set("key", "only here").unwrap();
    assert_eq!(site.run(first.hand_off()), Err(LeaveError::CutOff));
    assert!(!first.inspect(|instance| instance.has_left()));
    assert_eq!(site.run(first.leave()), Err(LeaveError::CutOff));
}

#[test]
fn a_shared_identity_fails_the_join() {
    let site = Site::new([1, 1]);
    let _first = site.join(0, options(1)).unwrap();
    let error = site.join(1, options(1)).unwrap_err().to_string();
    assert!(error.contains("same identity"), "{error}");
}

#[test]
fn at_most_sixteen_strangers_are_reported_and_later_forgotten() {
    let site = Site::new(1..=18);
    let first = site.join(0, options(1)).unwrap();
    let start = |node| Cluster::start(node, options(2).seeds([site.addr(1)])).unwrap();
    let _strangers: Vec<_> = site.nodes[1..].iter().map(start).collect();
    site.wait(20);
    assert_eq!(first.problems().len(), 16);
    let _ = site.run(join_all(site.nodes[1..].iter().map(|node| node.shutdown_gracefully(SECOND))));
    site.wait(62);
    assert_eq!(first.problems(), []);
}

#[test]
fn unread_events_are_dropped_and_delay_nothing() {
    let (site, cluster, _) = Site::alone(CacheOptions::default());
    let mut events = cluster.events();
    assert!(unread(&mut events).contains(&Event::Ready));
    for (count, missed) in [(1024, 0), (1025, 1), (5024, 4001)] {
        (0..count).for_each(|key| cluster.state().set(&key.to_string(), &count).unwrap());
        site.simulation.run_for(SECOND / 100).unwrap();
        assert_eq!((unread(&mut events).len(), events.missed()), (1024, missed));
    }
}

#[test]
fn a_node_can_join_again_after_it_has_left() {
    let site = Site::new(1..=2);
    let [first, second] = [0, 1].map(|node| site.join(node, options(1)).unwrap());
    assert_matches!(site.join(1, options(1)), Err(JoinError::Node(_)));
    second.state().set("last", &true).unwrap();
    assert_eq!(second.leave().now_or_never(), None);
    site.wait(3);
    assert_eq!(second.leave().now_or_never(), Some(Ok(())));
    assert_matches!(unread(&mut first.events()).last(), Some(Event::Member(MemberEvent::Left(_))));
    assert_eq!(site.join(1, options(1)).unwrap().state().get("last"), Ok(Some(true)));
}

#[test]
fn leave_gives_up_at_its_timeout() {
    let site = Site::new(1..=2);
    let [first, _second] = [0, 1].map(|node| site.join(node, options(1).leave_timeout(SECOND)).unwrap());
    site.simulation.cut_network();
    assert_eq!(site.run(first.leave()), Err(LeaveError::TimedOut));
    assert_eq!(first.state().remove("key"), Err(Error::Closed));
}

#[test]
fn the_instance_stops_with_its_last_handle() {
    let (site, cluster, cache) = Site::alone(CacheOptions::default());
    let mut events = cluster.events();
    drop(cluster);
    site.wait(1);
    site.run(cache.put("sku", "text")).unwrap();
    drop(cache);
    site.run(async { while events.next().await.is_some() {} });
}

#[test]
fn a_wall_clock_that_jumps_is_noticed() {
    let site = Site::new(1..=3);
    let [first, second, _third] = [0, 1, 2].map(|node| site.join(node, options(1)).unwrap());
    let fault = Fault::CalendarJump { host: NonZeroU32::MIN, seconds: 3600 };
    site.simulation.play(&[Timed { at: SECOND, length: 60 * SECOND, fault }]).unwrap();
    site.wait(3);
    assert_matches!(first.problems()[..], [Problem::Clock(_)]);
    assert_eq!([first, second].map(|cluster| cluster.state().set("key", "value").is_ok()), [false, true]);
}
