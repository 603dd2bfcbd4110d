//! One instance, whose peers the test plays.

use alloc::{format, string::String, vec, vec::Vec};
use core::{assert_matches, iter::from_fn, time::Duration};

use septa_core::{
    Instant, Multiaddr, Role,
    connection::DenyReason,
    machine::{Out, Peer, Violation, Wish},
    node::{DialFailure, Dialed, Scope},
    testing::swarm::{arrival, peer_id},
};

use super::{
    Members,
    message::{Counts, LastHeard, MAX_ADDRS, MAX_HEARTBEAT_ENTRIES, Message, Need, Pulse, Record},
    roster::MAX_DEPARTED,
};
use crate::{
    Config, MAX_LABEL_LEN, MAX_MEMBERS, MAX_META_ENTRIES, MAX_META_LEN, MAX_SEEDS, Member, Problem, Status,
    wire::Writer,
};

const SECOND: Duration = Duration::from_secs(1);

/// The instance is node 0, and younger than all others.
struct Script {
    members: Members,
    now: Instant,
}

fn record(node: usize) -> Record {
    let member = Member::new(peer_id(node), 1, Status::Active);
    Record {
        member,
        run: 1024 + node as u64,
        revision: 0,
        supersedes: 0,
        has_left: false,
        sizing: Default::default(),
        pulses: 0,
    }
}

fn update(record: Record) -> Message {
    Message::Update { record, silence: Duration::ZERO, addrs: Vec::new() }
}

fn farewell(node: usize) -> Message {
    update(Record { revision: 1, has_left: true, ..record(node) })
}

fn pulse(counts: Counts) -> Message {
    Message::Pulse(Pulse { pulses: 1, members: 65, digest: 0, need: Need::Neighbour, hears_you: true, counts })
}

fn body(message: &Message) -> Vec<u8> {
    let mut writer = Writer::default();
    message.write(&mut writer);
    writer.as_bytes()[1..].to_vec()
}

fn name() -> Multiaddr {
    "/dns4/shop.example/tcp/4001".parse().unwrap()
}

impl Script {
    fn new(seeds: &[Multiaddr], peers: usize) -> Self {
        let (config, now) = (Config { seeds: seeds.into(), ..Config::default() }, Instant::EPOCH);
        let mut script = Self { members: Members::new(peer_id(0), config, record(0).run, now, SECOND), now };
        script.members.handle_timeout(now);
        (1..=peers).for_each(|node| script.greet(node, record(node)));
        script
    }

    fn greet(&mut self, node: usize, record: Record) {
        self.members.handle_peer(self.now, Peer::new(node), &arrival(node, Role::Listener, 0));
        self.receive(node, &Message::Hello(record));
    }

    fn receive(&mut self, node: usize, message: &Message) {
        self.members.hear(self.now, Peer::new(node));
        self.members.handle_message(self.now, Peer::new(node), &body(message)).unwrap();
    }

    /// Receives a heartbeat that lists nodes with their seconds of silence.
    fn heartbeat(&mut self, node: usize, heard: &[(usize, u32)]) {
        let last_heard = |&(node, seconds)| LastHeard { run: record(node).run, revision: 0, silence: SECOND * seconds };
        self.receive(node, &Message::Heartbeat(heard.iter().map(last_heard).collect()));
    }

    fn jump(&mut self, seconds: u32) {
        self.now = self.now.saturating_add(SECOND * seconds);
        self.members.wake(self.now);
        self.members.handle_timeout(self.now);
        if let Some(early) = self.members.poll_timeout().filter(|at| *at < self.now.saturating_add(SECOND)) {
            self.now = early;
            self.members.handle_timeout(early);
        }
    }

    fn run(&mut self, seconds: u32, mut each: impl FnMut(&mut Self, u32)) {
        for second in 1..=seconds {
            self.jump(1);
            each(self, second);
        }
    }

    fn sent(&mut self, node: usize) -> Vec<Message> {
        let mut out = Out::unframed();
        while self.members.poll_message(self.now, Peer::new(node), &mut out) {}
        out.drain().map(|message| Message::read(&message[1..]).unwrap().unwrap()).collect()
    }

    fn updates(&mut self, node: usize) -> Vec<Record> {
        let record = |message| if let Message::Update { record, .. } = message { Some(record) } else { None };
        self.sent(node).into_iter().filter_map(record).collect()
    }

    /// Takes all commands, and counts one of them.
    fn count(&mut self, command: &Wish) -> usize {
        from_fn(|| self.members.poll_wish()).filter(|other| other == command).count()
    }

    fn has(&self, node: usize) -> bool {
        self.members.view().get(&peer_id(node)).is_some()
    }

    fn has_found_cluster(&self) -> bool {
        self.members.has_found_cluster(self.now)
    }
}

#[test]
fn a_silent_member_is_suspected_then_lost_and_dialed_for_ever() {
    let mut script = Script::new(&[], 1);
    script.run(10, |script, second| {
        assert_eq!((script.members.responsive().count() == 1, script.has(1)), (second < 3, second < 10));
    });
    assert_eq!(script.count(&Wish::Reconnect(peer_id(1))), 1);
    script.members.handle_gone(script.now, Peer::new(1));
    script.run(3600, |script, _| script.members.commands.clear());
    script.run(600, |_, _| ());
    assert_eq!(script.count(&Wish::Connect(peer_id(1))), 10);
}

#[test]
fn a_member_that_one_peer_hears_stays_but_indirect_reports_are_not_passed_on() {
    let mut script = Script::new(&[], 2);
    script.run(40, |script, _| script.heartbeat(1, &[(0, 0), (2, 0)]));
    assert_eq!(script.members.problems(script.now), [Problem::MemberUnreachable { peer: peer_id(2) }]);
    let Some(Message::Heartbeat(told)) = script.sent(1).pop() else { panic!("no beat") };
    assert!(told.contains(&LastHeard { run: record(2).run, revision: 0, silence: 40 * SECOND }));
    script.run(10, |script, second| {
        script.heartbeat(1, &[(0, 0), (2, second)]);
        assert_eq!(script.has(2), second < 10);
    });
}

#[test]
fn bytes_of_an_unfinished_message_are_a_sign_of_life() {
    let mut script = Script::new(&[], 1);
    script.run(30, |script, _| {
        if script.count(&Wish::LastHeard(peer_id(1))) > 0 {
            script.members.handle_last_heard(&peer_id(1), script.now);
        }
    });
    assert_eq!(script.members.responsive().count(), 1);
}

#[test]
fn a_deaf_member_is_suspected_and_removes_no_other() {
    let mut script = Script::new(&[], 2);
    script.run(30, |script, second| {
        script.heartbeat(1, &[(0, second), (2, second)]);
        script.heartbeat(2, &[(0, 0), (1, 0)]);
    });
    assert!(script.has(1) && script.members.responsive().eq([Peer::new(2)]));
}

#[test]
fn a_paused_instance_removes_no_other_and_rejoins_if_it_was_lost() {
    for (pause, status, raised) in [(9, Status::Active, 0), (20, Status::Joining, 1)] {
        let mut script = Script::new(&[], 1);
        script.members.advance(script.now, Status::Active);
        let incarnation = script.members.local().incarnation + raised;
        script.jump(pause);
        assert_eq!(*script.members.local(), Member::new(peer_id(0), incarnation, status));
        script.run(10, |script, second| assert_eq!(script.has(1), second < pause.min(10)));
    }
}

#[test]
fn only_members_that_are_heard_are_introduced() {
    let mut script = Script::new(&[], 3);
    script.run(5, |script, _| script.heartbeat(2, &[(0, 0)]));
    script.heartbeat(1, &[(0, 0)]);
    assert_eq!(script.updates(1), [record(2)]);
    for (silence, repeats) in [(0, 0), (60, 2)] {
        let heartbeats = (0..16).flat_map(|_| {
            script.heartbeat(1, &[(0, 0), (2, silence)]);
            script.updates(1)
        });
        assert_eq!(heartbeats.count(), repeats);
    }
}

#[test]
fn the_younger_member_dials_first() {
    for (incarnation, dials) in [(1, 1), (u64::MAX, 0)] {
        let (mut script, mut other) = (Script::new(&[], 1), record(2));
        other.member.incarnation = incarnation;
        script.receive(1, &update(other));
        assert_eq!(script.count(&Wish::Connect(peer_id(2))), dials);
        script.run(2, |_, _| ());
        assert!(script.count(&Wish::Connect(peer_id(2))) > 0);
    }
}

#[test]
fn a_farewell_is_final_and_is_passed_on() {
    let mut script = Script::new(&[], 2);
    script.receive(2, &farewell(2));
    script.receive(1, &update(record(2)));
    assert!(!script.has(2));
    script.run(30, |script, _| script.heartbeat(1, &[(0, 0), (2, 0)]));
    assert!(script.updates(1)[0].has_left);
    assert_eq!(script.members.poll_wish(), None);
}

#[test]
fn a_full_stream_delays_leaving_by_one_heartbeat() {
    let mut script = Script::new(&[], 1);
    script.members.depart(script.now);
    assert!(!script.members.is_done());
    script.jump(1);
    assert!(script.members.is_done());
}

#[test]
fn a_reopened_stream_begins_with_a_hello() {
    let mut script = Script::new(&[], 1);
    script.sent(1);
    script.members.handle_reopened(script.now, Peer::new(1));
    assert_matches!(script.sent(1)[..], [Message::Hello(_), Message::Heartbeat(_)]);
}

#[test]
fn a_newcomer_waits_for_the_cluster_and_for_all_of_its_members() {
    let (mut script, mut newcomer) = (Script::new(&[name()], 0), record(1));
    newcomer.member.status = Status::Joining;
    script.greet(1, newcomer);
    script.heartbeat(1, &[(0, 0)]);
    let steps: [fn(&mut Script); 5] = [
        |script| script.greet(2, record(2)),
        |script| script.heartbeat(2, &[(0, 0), (3, 0)]),
        |script| script.receive(2, &update(record(3))),
        |script| script.greet(3, record(3)),
        |script| script.heartbeat(3, &[(0, 0)]),
    ];
    for step in steps {
        assert!(!script.has_found_cluster());
        step(&mut script);
    }
    assert!(script.has_found_cluster());
}

#[test]
fn seeds_are_asked_less_often_in_a_larger_cluster_and_at_a_known_ip() {
    let ip = arrival(1, Role::Dialer, 0).remote;
    for (addr, peers, dials) in [(name(), 1, 100), (name(), 9, 20), (ip, 9, 2)] {
        let mut script = Script::new(core::slice::from_ref(&addr), peers);
        let own = Dialed::failure(addr.clone(), DialFailure::Denied(DenyReason::SelfDial));
        script.members.handle_dialed(&Dialed { reached: vec![peer_id(1)], ..own });
        script.run(400, |script, _| (1..=peers).for_each(|node| script.heartbeat(node, &[])));
        assert_eq!(script.count(&Wish::Dial { addr, scope: Scope::Machine }), 1 + dials);
    }
}

#[test]
fn a_seed_is_dialed_without_its_peer_id_unless_only_that_leads_to_the_peer() {
    let id = peer_id(1);
    for (seed, keeps_id) in [
        ("/ip4/10.0.0.1/tcp/1".into(), false),
        ("/dns/shop/tcp/1".into(), false),
        (format!("/ip4/10.0.0.1/tcp/1/p2p/{}/p2p-circuit", peer_id(2)), true),
    ] {
        let [plain, full] = [seed.clone(), format!("{seed}/p2p/{id}")].map(|text| text.parse::<Multiaddr>().unwrap());
        let addr = if keeps_id { full.clone() } else { plain };
        assert_eq!(Script::new(&[full], 0).count(&Wish::Dial { addr, scope: Scope::Machine }), 1);
    }
}

#[test]
fn a_peer_has_one_dial_back_at_a_time() {
    let mut script = Script::new(&[], 1);
    (0..3).for_each(|_| script.receive(1, &Message::DialBack));
    let addr = arrival(1, Role::Dialer, 0).remote.with_peer(peer_id(1)).unwrap();
    assert_eq!(script.count(&Wish::Dial { addr: addr.clone(), scope: Scope::of(&addr).unwrap() }), 1);
    script.members.handle_dialed(&Dialed::failure(addr, DialFailure::Refused));
    assert_eq!(script.sent(1).pop(), Some(Message::DialedBack { is_reached: false }));
}

#[test]
fn members_and_departed_ones_are_bounded() {
    let mut script = Script::new(&[], MAX_MEMBERS - 1);
    assert_eq!(script.members.problems(script.now), []);
    (MAX_MEMBERS..1000).for_each(|node| script.receive(1, &update(record(node))));
    assert_eq!(script.members.problems(script.now), [Problem::Full]);
    assert_eq!(script.members.stats().members, MAX_MEMBERS);
    assert_eq!(script.members.roster.iter_mut().count(), MAX_MEMBERS - 1 + MAX_DEPARTED);
    script.receive(2, &farewell(2));
    script.greet(999, record(999));
    assert!(script.has(999));
}

#[test]
fn messages_and_settings_are_valid_up_to_their_limits() {
    for excess in [0, 1] {
        let label = "x".repeat(MAX_LABEL_LEN + excess);
        let many = (0..MAX_META_ENTRIES + excess).map(|key| (format!("{key}"), String::new())).collect();
        let long = [("k".into(), "v".repeat(MAX_META_LEN - 1 + excess))].into();
        let plain = || record(1).member;
        let members = [
            Member { zone: label.clone(), ..plain() },
            Member { version: label, ..plain() },
            Member { meta: many, ..plain() },
            Member { meta: long, ..plain() },
        ];
        for Member { zone, version, meta, .. } in members.clone() {
            let config = Config { zone, version, meta, seeds: vec![name(); MAX_SEEDS + excess], ..Config::default() };
            assert_eq!(config.validate().map_or_else(|errors| errors.iter().count(), |()| 0), 2 * excess);
        }
        let others = [
            pulse(Counts::Short(vec![[1, 2]; MAX_HEARTBEAT_ENTRIES + excess])),
            Message::Update { record: record(1), silence: SECOND, addrs: vec![name(); MAX_ADDRS + excess] },
            Message::Heartbeat(vec![
                LastHeard { run: 1, revision: 2, silence: SECOND };
                MAX_HEARTBEAT_ENTRIES + excess
            ]),
        ];
        for message in members.map(|member| Message::Hello(Record { member, ..record(1) })).into_iter().chain(others) {
            let body = body(&message);
            assert!((0..body.len()).rev().take(200).all(|len| Message::read(&body[..len]).is_err()));
            let extended = Message::read(&[&body, &b"a later field"[..]].concat());
            assert_eq!(extended, if excess == 0 { Ok(Some(message)) } else { Err(Violation) });
        }
    }
}

#[test]
fn an_unknown_kind_is_ignored_and_a_hello_for_another_peer_is_refused() {
    let Script { mut members, now } = Script::new(&[], 1);
    assert_eq!(members.handle_message(now, Peer::new(1), &[200, 1]), Ok(()));
    assert_eq!(members.handle_message(now, Peer::new(1), &body(&Message::Hello(record(2)))), Err(Violation));
}

#[test]
fn the_record_of_an_earlier_run_does_not_end_the_link_of_a_later_one() {
    let mut script = Script::new(&[], 2);
    let member = Member::new(peer_id(2), 0, Status::Leaving);
    script.receive(1, &update(Record { member, run: 7, has_left: true, ..record(2) }));
    assert!(script.members.is_linked(&peer_id(2)));
}

const LARGE: crate::config::Sizing = crate::config::Sizing { max_members: 100, owners: 2 };

fn large(node: usize, pulses: u32) -> Record {
    Record { sizing: LARGE, pulses, ..record(node) }
}

/// Node 1 has reported 65 members.
fn sparse() -> Script {
    let mut script = Script::new(&[], 0);
    script.members.set_sizing(script.now, LARGE);
    script.greet(1, large(1, 0));
    script.receive(1, &pulse(Counts::None));
    script
}

#[test]
fn hearsay_keeps_a_member_only_with_a_higher_count_and_less_its_age() {
    let mut script = sparse();
    script.receive(1, &update(large(2, 0)));
    script.run(20, |script, second| {
        let heard = LastHeard { run: record(2).run, revision: 0, silence: 3 * SECOND };
        script.receive(1, &pulse(Counts::Long(vec![(heard, second.min(5))])));
        script.receive(1, &update(large(2, 1)));
        assert_eq!(script.has(2), second < 12, "{second}");
    });
}

#[test]
fn a_member_of_a_sparse_cluster_revises_its_record_once_after_its_ip_has_changed() {
    let mut script = sparse();
    script.run(40, |script, second| {
        script.receive(1, &pulse(Counts::None));
        if [5, 7].contains(&second) {
            let node = second as usize;
            let moved = arrival(node, Role::Dialer, 0);
            let moved = moved.clone().with_path("/ip4/10.9.9.9/tcp/4001".parse().unwrap(), moved.path);
            script.members.handle_peer(script.now, Peer::new(node), &moved);
        }
        assert_eq!(script.updates(1).len(), usize::from(second == 16), "{second}");
    });
}

#[test]
fn a_sparse_cluster_refuses_a_newcomer_whose_limit_it_exceeds() {
    let mut script = sparse();
    script.greet(2, record(2));
    script.greet(3, large(3, 0));
    assert_eq!([2, 3].map(|node| script.has(node)), [false, true]);
}

#[test]
fn a_member_whose_neighbours_have_left_waits_only_for_members_that_stay() {
    for status in [Status::Active, Status::Leaving] {
        let mut script = sparse();
        script.receive(1, &update(Record { member: Member::new(peer_id(2), 1, status), ..large(2, 0) }));
        script.receive(1, &farewell(1));
        assert_eq!(script.members.may_depart(), status == Status::Leaving);
    }
}
