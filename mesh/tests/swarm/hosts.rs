//! Topics and discovery on a `Host`, as an embedder runs them.

use std::{collections::BTreeSet, iter, mem, sync::Arc, time::Duration};

use septa_core::{
    Instant, PeerId, connection,
    host::{self, Running},
    machine::Protocol,
    node::{self, Component, Scope},
    protocol::identify::Info,
    testing::{
        hosts::{Net, addr, peer},
        identity, providers,
    },
};
use septa_mesh::{
    bootstrap, discovery, gossip,
    mdns::Interface,
    topics::{Event, Mesh, MeshBuilder, Problem, PublishError, RecvError, StartError, Ticket, TopicOptions, Verdict},
};

use crate::network::SECOND;

const NEWS: &str = "news";

struct Meshes {
    net: Net,
    meshes: Vec<Running<Mesh>>,
    /// The events of each mesh, besides those of mDNS.
    events: Vec<Vec<Event>>,
}

impl Meshes {
    fn new(count: usize, builder: impl Fn(usize) -> MeshBuilder) -> Self {
        let net = Net::new(count, 1, &node::Config::default(), &connection::Config::default(), &providers()[0]);
        let mut all = Self { net, meshes: Vec::new(), events: vec![Vec::new(); count] };
        for number in 0..count {
            all.net.hosts[number].announce(Info { listen_addrs: vec![addr(number)], ..Info::default() }).unwrap();
            let mesh = all.start(number, builder(number)).unwrap();
            all.meshes.push(mesh);
        }
        all
    }

    /// Host 0 joins the topic with `options`. The others join it too, and are connected only to host 0.
    fn star(count: usize, options: TopicOptions) -> Self {
        let mut all = Self::new(count, |number| via_first(number).exchange(false));
        for number in 0..count {
            let (mesh, now) = all.mesh(number);
            mesh.subscribe_with(now, NEWS, if number == 0 { options } else { TopicOptions::new() }).unwrap();
        }
        all.wait(3 * SECOND);
        all
    }

    fn start(&mut self, number: usize, builder: MeshBuilder) -> Result<Running<Mesh>, StartError> {
        let unix_time = Duration::from_secs(1_800_000_000) + self.net.now.saturating_duration_since(Instant::EPOCH);
        builder.run_on(&mut self.net.hosts[number], self.net.now, unix_time, Arc::new(identity(number as u8 + 1)))
    }

    fn mesh(&mut self, number: usize) -> (&mut Mesh, Instant) {
        (&mut self.net.hosts[number][self.meshes[number]], self.net.now)
    }

    fn wait(&mut self, time: Duration) {
        self.run(time, |_, _, _| {});
    }

    /// Takes all events, and gives `act` a turn on host 0 after each batch. All hosts share one multicast network.
    fn run(&mut self, time: Duration, mut act: impl FnMut(&mut Mesh, Instant, &mut Vec<Event>)) {
        let Self { net, meshes, events } = self;
        net.run(time, |net| {
            for (number, mesh) in meshes.iter().copied().enumerate() {
                while let Some(event) = net.hosts[number].next_event(mesh) {
                    match event {
                        Event::Scan => net.hosts[number][mesh].handle_interfaces(net.now, Ok(&[interface(number)])),
                        Event::Packet { interface: from, packet } => {
                            for (to, host) in net.hosts.iter_mut().enumerate() {
                                host[meshes[to]].handle_packet(net.now, interface(to), from.ip, &packet);
                            }
                        }
                        event => events[number].push(event),
                    }
                }
            }
            if !events[0].is_empty() {
                act(&mut net.hosts[0][meshes[0]], net.now, &mut events[0]);
            }
            false
        });
    }

    /// Publishes numbered messages of `len` bytes until the queue is full. Returns how many it took.
    fn publish(&mut self, number: usize, count: usize, len: usize) -> usize {
        let (mesh, now) = self.mesh(number);
        (0..count).take_while(|index| mesh.publish(now, NEWS, format!("{index:len$}").as_bytes()).is_ok()).count()
    }

    fn received(&mut self, number: usize) -> Vec<usize> {
        self.wait(SECOND);
        read(self.mesh(number).0)
    }

    /// Takes the queued messages of a host, and returns their authors.
    fn authors(&mut self, number: usize) -> Vec<PeerId> {
        let (mesh, _) = self.mesh(number);
        iter::from_fn(|| mesh.try_next(NEWS).unwrap()).map(|message| message.from).collect()
    }

    fn ban(&mut self, number: usize, banned: usize) {
        self.net.hosts[number].node_mut().ban(self.net.now, peer(banned).into(), None).unwrap();
    }

    /// Lets the validator of host 0 accept every message for a second.
    fn accept_all(&mut self) {
        self.run(SECOND, |mesh, now, events| {
            for event in events.drain(..) {
                if let Event::Validate { ticket, .. } = event {
                    mesh.judge(now, ticket, Verdict::Accept);
                }
            }
        });
    }

    fn tickets(&mut self) -> Vec<Ticket> {
        let ticket = |event| if let Event::Validate { ticket, .. } = event { Some(ticket) } else { None };
        mem::take(&mut self.events[0]).into_iter().filter_map(ticket).collect()
    }

    /// The peers whose messages host 0 has reported as unread.
    fn unread_senders(&self) -> Vec<PeerId> {
        let senders = self.net.events[0].iter().filter_map(|event| match event {
            host::Event::Node(node::Event::Unread { peer, .. }) => Some(*peer),
            _ => None,
        });
        senders.collect()
    }

    /// The peers for which host 0 has reported data as undelivered.
    fn undelivered_to(&self) -> BTreeSet<PeerId> {
        let receivers = self.net.events[0].iter().filter_map(|event| match event {
            host::Event::Node(node::Event::Undelivered(report)) => report.peer,
            _ => None,
        });
        receivers.collect()
    }

    fn problems(&mut self, number: usize) -> Vec<Problem> {
        self.mesh(number).0.diagnose(NEWS).problems
    }

    /// The failures and recoveries of host 0.
    fn reports(&self, of: &Component) -> Vec<&str> {
        let reports = self.net.events[0].iter().filter_map(|event| match event {
            host::Event::Node(node::Event::Failing { component, cause }) if component == of => Some(&**cause),
            host::Event::Node(node::Event::Recovered { component }) if component == of => Some("recovered"),
            _ => None,
        });
        reports.collect()
    }
}

fn via_first(number: usize) -> MeshBuilder {
    Mesh::builder().bootstrap((number > 0).then(|| addr(0)))
}

fn interface(number: usize) -> Interface {
    Interface { index: 1, ip: addr(number).socket_addr().unwrap().ip(), prefix_len: 24 }
}

fn read(mesh: &mut Mesh) -> Vec<usize> {
    let messages = iter::from_fn(|| mesh.try_next(NEWS).unwrap());
    messages.map(|message| str::from_utf8(&message.data).unwrap().trim().parse().unwrap()).collect()
}

#[test]
fn hosts_find_each_other_through_one_and_talk_on_after_it_has_left() {
    let mut all = Meshes::new(4, via_first);
    for number in 0..4 {
        let (mesh, now) = all.mesh(number);
        mesh.subscribe(now, NEWS).unwrap();
    }
    assert_eq!(all.mesh(1).0.wait_for_peers(NEWS, 3), Ok(false));
    assert_eq!(all.mesh(2).0.wait_for_peers(NEWS, 4), Ok(false));
    all.wait(60 * SECOND);
    assert_eq!((&*all.events[1], &*all.events[2]), (&[Event::Peers(NEWS.into())][..], &[][..]));
    all.net.hosts[0].shutdown_gracefully(all.net.now, 60 * SECOND);
    all.wait(SECOND);
    assert_eq!(all.mesh(0).0.try_next(NEWS), Err(RecvError::Closed));
    all.publish(1, 1, 1);
    assert_eq!([2, 3].map(|reader| all.received(reader)), [[0], [0]]);
}

#[test]
fn a_slow_reader_learns_how_many_it_missed_and_still_forwards() {
    for options in [TopicOptions::new().capacity(3), TopicOptions::new().capacity_bytes(30)] {
        let mut all = Meshes::star(3, options);
        all.publish(1, 5, 10);
        assert_eq!(all.received(2).len(), 5);
        assert_eq!(all.mesh(0).0.try_next(NEWS), Err(RecvError::Lagged(2)));
        assert_eq!((all.received(0), all.problems(0)), (vec![2, 3, 4], vec![Problem::Lagged(2)]));
    }
}

#[test]
fn a_burst_waits_for_the_turn_of_a_prompt_reader() {
    let (mut all, mut received) = (Meshes::star(2, TopicOptions::new().capacity(32)), Vec::new());
    assert_eq!(all.publish(1, 100, 1), 100);
    all.run(SECOND, |mesh, _, events| received.extend(events.drain(..).flat_map(|_| read(mesh))));
    assert_eq!(received, Vec::from_iter(0..100));
}

#[test]
fn a_burst_waits_for_its_reader_when_a_new_connection_replaces_the_old_one() {
    let mut all = Meshes::star(2, TopicOptions::new());
    let connection = |net: &Net| net.hosts[0].node().connection_to(&peer(1));
    let old = connection(&all.net).unwrap();

    // Host 0 takes no events until it has the new connection.
    assert_eq!(all.publish(1, 100, 1), 100);
    all.net.wait(SECOND / 10);
    all.net.cut((0, old));

    // After a restart, the sender cannot repeat the messages.
    all.net.hosts[1].stop(all.net.now, all.meshes[1]);
    all.meshes[1] = all.start(1, via_first(1)).unwrap();
    assert!(all.net.run(3 * SECOND, |net| connection(net).is_some_and(|new| new != old)));
    all.net.wait(SECOND / 10);
    assert_eq!(all.received(0), Vec::from_iter(0..100));

    all.publish(1, 1, 1);
    assert_eq!(all.received(0), [0]);
}

#[test]
fn publishing_waits_for_room_and_closing_sends_the_rest() {
    let mut all = Meshes::star(2, TopicOptions::new());
    let queued = all.publish(1, 100, 50_000);
    let (mesh, now) = all.mesh(1);
    assert_eq!(mesh.publish(now, NEWS, &[0; 50_000]), Err(gossip::PublishError::QueuesFull.into()));
    assert_eq!(all.received(0).len(), queued);
    assert_eq!(mem::take(&mut all.events[1]), [Event::Writable(NEWS.into())]);

    assert_eq!(all.publish(1, 100, 50_000), queued);
    let (mesh, now) = all.mesh(1);
    mesh.close(now);
    assert_eq!(mesh.publish(now, NEWS, b"0"), Err(PublishError::Closed));
    assert!(all.net.run(SECOND, |net| net.hosts[1].next_event(all.meshes[1]) == Some(Event::Closed)));
    assert!(all.mesh(1).0.gossip().is_flushed());
    all.net.hosts[1].shutdown_gracefully(all.net.now, 60 * SECOND);
    assert_eq!(all.received(0).len(), queued);
}

#[test]
fn a_host_drops_what_exceeds_its_rate_and_waits_to_keep_it() {
    let mut all = Meshes::star(3, TopicOptions::new().author_rate(node::Rate { burst: 4, interval: 9 * SECOND }));
    all.publish(1, 9, 1);
    assert_eq!([0, 2].map(|reader| all.received(reader)), [[0, 1, 2, 3]; 2]);
    all.events[0].clear();
    assert_eq!(all.publish(0, 9, 1), 2);
    all.wait(10 * SECOND);
    assert!(all.events[0].contains(&Event::Writable(NEWS.into())));
}

#[test]
fn a_peer_that_does_not_read_delays_the_end_by_two_seconds() {
    let mut all = Meshes::star(2, TopicOptions::new());
    // Host 0 takes no events from here on.
    for len in [1, 1, 50_000, 50_000, 50_000, 50_000] {
        all.publish(1, 100, len);
        all.net.wait(SECOND / 10);
    }
    let (mesh, closed_at) = all.mesh(1);
    mesh.close(closed_at);
    let mesh = all.meshes[1];
    assert!(all.net.run(5 * SECOND, |net| iter::from_fn(|| net.hosts[1].next_event(mesh)).any(|e| e == Event::Closed)));
    assert_eq!(all.net.now.saturating_duration_since(closed_at), 2 * SECOND);
}

#[test]
fn a_shutdown_that_one_peer_holds_up_reports_only_that_peer() {
    let mut all = Meshes::star(3, TopicOptions::new());

    // Host 2 takes no events from here on, so the messages for it stay at host 0.
    let readers = [0, 1].map(|number| (number, all.meshes[number]));
    let take_events = |net: &mut Net| {
        for (number, mesh) in readers {
            while net.hosts[number].next_event(mesh).is_some() {}
        }
        false
    };
    for len in [1, 1, 50_000, 50_000, 50_000, 50_000] {
        all.publish(0, 100, len);
        all.net.run(SECOND, take_events);
    }

    all.net.hosts[0].shutdown_gracefully(all.net.now, SECOND / 2);
    all.net.run(SECOND, take_events);
    assert_eq!(all.undelivered_to(), BTreeSet::from([peer(2)]));
}

#[test]
fn a_shutdown_takes_messages_until_too_many_events_are_untaken() {
    let mut all = Meshes::star(3, TopicOptions::new());
    // Host 2 takes no events, so its messages hold up the shutdown. Host 0 takes none either.
    let sender = all.meshes[1];
    let take_events = |net: &mut Net| {
        while net.hosts[1].next_event(sender).is_some() {}
        false
    };
    for len in [1, 1, 50_000, 50_000, 50_000, 50_000] {
        all.publish(0, 100, len);
        all.net.run(SECOND, take_events);
    }
    all.net.hosts[0].shutdown_gracefully(all.net.now, 60 * SECOND);

    let mut sent = 0;
    while !all.mesh(0).0.is_closed() && sent < 5000 {
        sent += all.publish(1, 100, 1);
        all.net.run(SECOND / 20, take_events);
    }
    assert!((4096..4300).contains(&sent), "{sent}");
}

#[test]
fn only_accepted_messages_are_delivered_and_forwarded() {
    let mut all = Meshes::star(3, TopicOptions::new().validate(1));
    all.publish(1, 4, 1);
    for verdict in [Some(Verdict::Reject), Some(Verdict::Ignore), None, Some(Verdict::Accept)] {
        all.wait(SECOND / 10);
        let [ticket] = all.tickets()[..] else { panic!("one call at a time") };
        let (mesh, now) = all.mesh(0);
        match verdict {
            Some(verdict) => assert!(mesh.judge(now, ticket, verdict)),
            None => mesh.handle_panic(now, ticket),
        }
    }
    assert_eq!([0, 2].map(|reader| all.received(reader)), [[3], [3]]);
    assert!(all.problems(0).contains(&Problem::ValidatorPanicked(1)));
}

#[test]
fn a_flood_displaces_no_unread_message_of_a_quiet_author() {
    let mut all = Meshes::star(3, TopicOptions::new().capacity(4));
    all.publish(2, 1, 1);
    all.wait(SECOND);
    all.publish(1, 10, 1);
    all.wait(SECOND);

    assert_eq!(all.mesh(0).0.try_next(NEWS), Err(RecvError::Lagged(7)));
    assert_eq!(all.received(0), [0, 7, 8, 9]);
}

#[test]
fn a_flood_displaces_no_quiet_author_from_a_slow_validator() {
    let mut all = Meshes::star(3, TopicOptions::new().validate(1));
    all.publish(1, 200, 1);
    all.wait(SECOND / 2);
    all.publish(2, 1, 1);
    all.wait(SECOND);

    all.accept_all();
    let authors = all.authors(0);
    assert_eq!((authors.len(), authors.last()), (65, Some(&peer(2))));
}

#[test]
fn a_ban_drops_the_messages_that_wait_for_a_verdict() {
    let mut all = Meshes::star(3, TopicOptions::new().validate(1));
    for author in [1, 2] {
        all.publish(author, 3, 1);
        all.wait(SECOND / 10);
    }

    all.ban(0, 1);
    all.accept_all();
    assert_eq!(all.authors(0), [peer(2); 3]);
}

#[test]
fn a_banned_author_is_not_heard_through_others_until_the_ban_ends() {
    for options in [TopicOptions::new(), TopicOptions::new().validate(1)] {
        // The hub bans host 3. Its messages then need another way, through host 1.
        let mut all = Meshes::star(4, options);
        all.net.hosts[3].keep(all.net.now, addr(1).with_peer(peer(1)).unwrap()).unwrap();
        all.ban(0, 3);
        all.wait(3 * SECOND);
        for author in [2, 3] {
            all.publish(author, 1, 1);
        }
        all.accept_all();
        assert_eq!(all.authors(0), [peer(2)]);

        all.net.hosts[0].node_mut().unban(all.net.now, peer(3).into());
        all.publish(3, 1, 1);
        all.accept_all();
        assert_eq!(all.authors(0), [peer(3)]);
    }
}

#[test]
fn an_allow_list_drops_the_messages_of_a_forwarder_but_need_not_name_authors() {
    let mut all = Meshes::star(3, TopicOptions::new());
    for (allowed, expected) in [(vec![peer(0)], vec![peer(1)]), (vec![peer(1)], vec![])] {
        all.publish(1, 1, 1);
        all.wait(SECOND);
        all.net.hosts[2].node_mut().set_allow_list(all.net.now, allowed);
        assert_eq!(all.authors(2), expected);
    }
}

#[test]
fn a_slow_validator_keeps_64_messages_until_their_timeout() {
    for (count, shed) in [(66, None), (67, Some(1))] {
        let mut all = Meshes::star(2, TopicOptions::new().validate(2));
        let too_slow = |all: &mut Meshes| {
            all.problems(0).into_iter().find_map(|p| if let Problem::SlowValidator(n) = p { Some(n) } else { None })
        };
        all.publish(1, count, 1);
        all.wait(2 * SECOND);
        assert_eq!(too_slow(&mut all), shed);
        all.wait(10 * SECOND);
        let tickets = all.tickets();
        assert_eq!((tickets.len(), too_slow(&mut all)), (2, Some(count as u64 - 2)));
        let (mesh, now) = all.mesh(0);
        assert!(!mesh.judge(now, tickets[0], Verdict::Accept));
        assert_eq!((all.received(0), too_slow(&mut all)), (vec![], Some(count as u64 - 1)));
    }
}

#[test]
fn a_node_that_verifies_slowly_does_not_blame_a_quick_validator() {
    const COUNT: usize = 500;
    /// As in a build without optimisation.
    const VERIFICATION: Duration = Duration::from_millis(12);

    let mut all = Meshes::star(2, TopicOptions::new().validate(1));
    assert_eq!(all.publish(1, COUNT, 1), COUNT);

    let mesh = all.meshes[0];
    let mut verified = 0;
    all.net.run(20 * SECOND, |net| {
        loop {
            let total = net.hosts[0][mesh].gossip().stats().verifications;
            let new = total - mem::replace(&mut verified, total);
            net.now = net.now.saturating_add(VERIFICATION * u32::try_from(new).unwrap());
            net.hosts[0].handle_timeout(net.now);

            let Some(event) = net.hosts[0].next_event(mesh) else { return false };
            if let Event::Validate { ticket, .. } = event {
                net.hosts[0][mesh].judge(net.now, ticket, Verdict::Accept);
            }
            // The loop of a program polls again at once.
            net.run(Duration::ZERO, |_| true);
        }
    });
    assert_eq!(all.received(0), Vec::from_iter(0..COUNT));
}

#[test]
fn a_shutdown_does_not_leave_other_topics_behind_the_pause_for_a_validator() {
    let mut all = Meshes::star(2, TopicOptions::new().validate(1));
    let (mesh, now) = all.mesh(0);
    mesh.subscribe(now, "other").unwrap();
    all.wait(SECOND);
    all.publish(1, 100, 1);
    let (mesh, now) = all.mesh(1);
    mesh.publish(now, "other", b"last").unwrap();

    let mesh = all.meshes[0];
    assert!(all.net.run(SECOND, |net| net.hosts[0][mesh].gossip().stats().verifications > 0));
    assert!(all.mesh(0).0.try_next("other").unwrap().is_none());
    all.net.hosts[0].shutdown_gracefully(all.net.now, Duration::ZERO);
    all.wait(SECOND);
    assert!(all.mesh(0).0.try_next("other").unwrap().is_some());
}

#[test]
fn a_shutdown_reports_each_sender_of_messages_without_a_verdict() {
    // The validator gets one message of host 1. Those of host 2 wait for their turn.
    for (judged, mut expected) in [(0, vec![peer(1), peer(2)]), (1, vec![peer(2)]), (3, vec![])] {
        let mut all = Meshes::star(3, TopicOptions::new().validate(1));
        for (sender, count) in [(1, 1), (2, 2)] {
            all.publish(sender, count, 1);
            all.wait(SECOND / 10);
        }
        for _ in 0..judged {
            let (tickets, (mesh, now)) = (all.tickets(), all.mesh(0));
            assert!(mesh.judge(now, tickets[0], Verdict::Accept));
            all.wait(SECOND / 10);
        }

        all.net.hosts[0].shutdown_gracefully(all.net.now, 60 * SECOND);
        all.wait(SECOND);
        expected.sort();
        assert_eq!(all.unread_senders(), expected);
    }
}

#[test]
fn closing_or_stopping_a_mesh_reports_the_sender_of_messages_without_a_verdict() {
    for is_stopped in [false, true] {
        let mut all = Meshes::star(2, TopicOptions::new().validate(1));
        all.publish(1, 2, 1);
        all.wait(SECOND / 10);

        if is_stopped {
            all.net.hosts[0].stop(all.net.now, all.meshes[0]);
        } else {
            let (mesh, now) = all.mesh(0);
            mesh.close(now);
            mesh.unsubscribe(now, NEWS);
        }
        all.net.run(SECOND, |_| false);
        assert_eq!(all.unread_senders(), [peer(1)]);
    }
}

#[test]
fn a_shutdown_reports_only_the_messages_that_expire_after_its_start() {
    let mut all = Meshes::star(3, TopicOptions::new().validate(2));
    let timeout = gossip::Config::default().validation_timeout;
    all.publish(1, 1, 1);
    all.wait(timeout + SECOND);
    all.publish(2, 1, 1);
    all.wait(SECOND);

    // As on an async node, where the mesh runs on until the shutdown has delivered everything.
    let (mesh, now) = all.mesh(0);
    mesh.handle_shutdown(now);
    all.wait(timeout);
    all.net.hosts[0].shutdown_gracefully(all.net.now, 60 * SECOND);
    all.wait(SECOND);
    assert_eq!(all.unread_senders(), [peer(2)]);
}

#[test]
fn a_new_subscription_gets_no_message_that_an_earlier_validator_has_judged() {
    let mut all = Meshes::star(2, TopicOptions::new().validate(2));
    all.publish(1, 2, 1);
    all.wait(SECOND);
    let (tickets, (mesh, now)) = (all.tickets(), all.mesh(0));
    assert!(mesh.judge(now, tickets[0], Verdict::Accept) && mesh.unsubscribe(now, NEWS));
    mesh.subscribe_with(now, NEWS, TopicOptions::new().validate(2)).unwrap();
    assert!(!mesh.judge(now, tickets[1], Verdict::Accept));
    assert_eq!((mesh.gossip().memory().pending_messages, all.received(0)), (0, vec![]));
}

#[test]
fn a_second_mesh_can_start_only_after_the_first_has_stopped() {
    let mut all = Meshes::new(2, via_first);
    all.wait(SECOND);
    assert!(all.start(1, Mesh::builder()).unwrap_err().to_string().contains("already served"));
    all.net.hosts[1].stop(all.net.now, all.meshes[1]);
    let stranger = Mesh::builder().run_on(&mut all.net.hosts[1], all.net.now, SECOND, Arc::new(identity(9)));
    assert!(stranger.unwrap_err().to_string().contains("another identity"));
    all.meshes[1] = all.start(1, Mesh::builder()).unwrap();
    for number in 0..2 {
        let (mesh, now) = all.mesh(number);
        mesh.subscribe(now, NEWS).unwrap();
    }
    all.wait(3 * SECOND);
    assert_eq!(all.mesh(0).0.peers(NEWS), [peer(1)]);
}

#[test]
fn a_dnsaddr_list_fails_and_then_leads_to_a_peer() {
    let config = discovery::Config {
        bootstrap: vec!["/dnsaddr/peers.example".parse().unwrap()],
        bootstrap_config: bootstrap::Config { dnsaddr_scope: Scope::Machine, ..Default::default() },
        ..Default::default()
    };
    let mut all = Meshes::new(2, |number| {
        Mesh::builder().discovery(if number == 0 { config.clone() } else { Default::default() })
    });
    for answer in [Err("no such name".to_owned()), Ok(vec![format!("dnsaddr={}/p2p/{}", addr(1), peer(1))])] {
        all.run(30 * SECOND, |mesh, now, events| {
            for event in events.drain(..) {
                let Event::Lookup { id, name } = event else { panic!("{event:?}") };
                assert_eq!(name, "_dnsaddr.peers.example");
                mesh.handle_txt(now, id, answer.clone());
            }
        });
        assert_eq!(all.mesh(0).0.diagnose(NEWS).to_string().contains("no such name"), answer.is_err());
    }
    let failure = "no peer can be reached: /dnsaddr/peers.example: no such name";
    assert_eq!(all.reports(&Component::Bootstrap), [failure, "recovered"]);
}

#[test]
fn hosts_meet_by_mdns_and_a_socket_error_is_reported_until_packets_arrive() {
    let mut all = Meshes::new(3, |_| Mesh::builder().exchange(false).mdns(true));
    all.wait(3 * SECOND);
    assert!((1..3).all(|other| all.net.hosts[0].connection_to(&peer(other)).is_some()));
    let (mesh, now) = all.mesh(0);
    assert_eq!(Vec::from_iter(mesh.interfaces()), [interface(0)]);
    mesh.handle_socket_error(now, interface(0), "no buffers".to_owned());
    all.wait(10 * SECOND);
    let failure = "multicast fails on 10.0.0.1: no buffers; allow UDP port 5353, or give a peer's address";
    assert_eq!(all.reports(&Component::Mdns), [failure, "recovered"]);
}

#[test]
fn hosts_meet_through_the_prune_of_a_trusted_bootstrapper() {
    for (trust, expected) in [(0.0, vec![]), (1.0, vec![peer(1)])] {
        let mut all = Meshes::new(3, |number| {
            let builder = via_first(number).exchange(false).prune_exchange(true);
            let meshless =
                gossip::Config { mesh_size: 0, mesh_low: 0, mesh_high: 0, mesh_outbound: 0, ..Default::default() };
            if number == 0 { builder.gossip(meshless) } else { builder.scoring(gossip::Scoring::default()) }
        });
        let (mesh, now) = all.mesh(2);
        mesh.set_application_score(now, &peer(0), trust).unwrap();
        for number in 0..3 {
            let (mesh, now) = all.mesh(number);
            mesh.subscribe(now, NEWS).unwrap();
            all.wait(2 * SECOND);
        }
        assert_eq!(Vec::from_iter(all.mesh(2).0.gossip().mesh(NEWS)), expected);
    }
}

#[test]
fn an_explicit_peer_is_dialed_again_until_it_is_removed() {
    let bootstrap_config = bootstrap::Config { min_peers: 0, ..bootstrap::Config::default() };
    let passive = discovery::Config { bootstrap_config, exchange: false, ..discovery::Config::default() };
    let mut all = Meshes::new(2, |_| Mesh::builder().discovery(passive.clone()));
    let (mesh, now) = all.mesh(0);
    mesh.subscribe(now, NEWS).unwrap();
    all.mesh(1).0.add_explicit_peer(now, addr(0).with_peer(peer(0)).unwrap()).unwrap();

    for _ in 0..2 {
        all.wait(5 * SECOND);
        all.publish(1, 1, 10);
        assert_eq!(all.received(0), [0]);
        all.net.hosts[0].node_mut().disconnect(all.net.now, peer(1));
    }
    assert!(all.mesh(1).0.remove_explicit_peer(&peer(0)));
    all.wait(30 * SECOND);
    assert_eq!(all.mesh(1).0.peers(NEWS), []);
}
