//! Meshes in virtual time: limits, slow readers and validators, closed groups, and their ends.

use std::{future::pending, time::Duration};

use futures_util::FutureExt;
use septa_core::{Multiaddr, testing::identity};
use septa_driver::{
    Node,
    mesh::{
        Group, Key, Mesh, MeshBuilder, Notice, PeerChange, Problem, RecvError, Refusal, Scoring, SubscribeError, Topic,
        TopicOptions, TopicScoring, Verdict, gossip,
    },
};
use septa_sim::{Simulation, plan::Plan};

const SECOND: Duration = Duration::from_secs(1);

/// Nodes that are connected to the first.
struct Star {
    simulation: Simulation,
    nodes: Vec<Node>,
}

impl Star {
    fn new(count: u8) -> Self {
        let simulation = Simulation::new(1);
        let node = |seed| Node::builder(identity(seed)).build(simulation.host(&format!("node {seed}"))).unwrap();
        let star = Self { nodes: (1..=count).map(node).collect(), simulation };
        let addr = Multiaddr::from_socket_addr((star.simulation.ip(1), 4001).into());
        let addr = star.run(star.nodes[0].bind(&addr)).unwrap();
        for node in &star.nodes[1..] {
            drop(star.run(node.connect_to(&addr)).unwrap());
        }
        star
    }

    fn builder(&self, node: usize) -> MeshBuilder {
        Mesh::builder(&self.nodes[node]).exchange(false)
    }

    fn mesh(&self, node: usize) -> Mesh {
        self.builder(node).build().unwrap()
    }

    /// Joins the topic, and lets the peers learn of it.
    fn join(&self, mesh: &Mesh, options: TopicOptions) -> Topic {
        let topic = mesh.subscribe_with("news", options).unwrap();
        self.wait(3 * SECOND);
        topic
    }

    fn topic(&self, node: usize) -> Topic {
        self.join(&self.mesh(node), TopicOptions::new())
    }

    fn run<T>(&self, future: impl Future<Output = T>) -> T {
        let hangs = self.nodes[0].runtime().sleep(60 * SECOND).map(|()| panic!("the test hangs"));
        self.simulation.block_on(futures_util::future::select(Box::pin(future), hangs)).unwrap().factor_first().0
    }

    fn wait(&self, time: Duration) {
        self.run(self.nodes[0].runtime().sleep(time));
    }

    /// Publishes numbered messages of `len` bytes as fast as possible.
    fn publish(&self, topic: &Topic, count: usize, len: usize) {
        self.run(async {
            for number in 0..count {
                topic.publish(format!("{number:len$}")).await.unwrap();
            }
        });
    }

    /// The numbers that have arrived after a while.
    fn received(&self, topic: &Topic) -> Vec<usize> {
        self.wait(3 * SECOND);
        let messages = std::iter::from_fn(|| topic.try_recv().unwrap());
        messages.map(|message| str::from_utf8(&message.data).unwrap().trim().parse().unwrap()).collect()
    }
}

#[track_caller]
fn assert_says(text: impl ToString, part: &str) {
    assert!(text.to_string().contains(part), "{}", text.to_string());
}

#[test]
fn a_slow_reader_learns_how_many_it_missed_and_still_forwards() {
    for options in [TopicOptions::new().capacity(3), TopicOptions::new().capacity_bytes(30)] {
        let star = Star::new(3);
        let slow = star.join(&star.mesh(0), options);
        let author = star.topic(1);
        let other = star.topic(2);
        star.publish(&author, 3, 10);
        assert_eq!(star.received(&slow), [0, 1, 2]);
        star.publish(&author, 5, 10);
        assert_eq!(star.received(&other).len(), 8);
        assert_eq!(star.run(slow.recv()), Err(RecvError::Lagged(2)));
        assert_eq!(star.received(&slow), [2, 3, 4]);
        star.publish(&author, 4, 10);
        star.wait(SECOND);
        assert_eq!(slow.diagnose().problems, [Problem::Lagged(3)]);
        assert_eq!(star.run(slow.recv()), Err(RecvError::Lagged(1)));
        assert!(star.run(slow.recv()).unwrap().data.ends_with(b"1"));
    }
}

#[test]
fn publishing_waits_for_room_and_a_shutdown_sends_the_rest() {
    let star = Star::new(2);
    let reader = star.topic(0);
    let mesh = star.mesh(1);
    let author = star.join(&mesh, TopicOptions::new());
    let queued = (0..20).filter(|_| author.publish(format!("{:50000}", 0)).now_or_never().is_some()).count();
    assert!((1..=6).contains(&queued), "{queued}");
    assert_eq!(star.received(&reader).len(), queued);
    star.publish(&author, 100, 50_000);
    star.run(mesh.shutdown());
    star.run(star.nodes[1].shutdown_gracefully(5 * SECOND)).unwrap();
    assert_eq!(star.received(&reader), Vec::from_iter(0..100));
}

#[test]
fn a_message_just_before_the_shutdown_of_the_node_arrives() {
    let star = Star::new(2);
    let reader = star.topic(0);
    let author = star.topic(1);
    star.run(author.publish("7").then(|_| star.nodes[1].shutdown_gracefully(5 * SECOND))).unwrap();
    assert_eq!(star.received(&reader), [7]);
}

#[test]
fn only_accepted_messages_are_forwarded() {
    let star = Star::new(3);
    let verdicts = [Verdict::Reject, Verdict::Ignore, Verdict::Accept];
    let options = TopicOptions::new().validator(move |message| verdicts[usize::from(message.data[0] - b'0')]);
    let judge = star.join(&star.mesh(0), options);
    let author = star.topic(1);
    let other = star.topic(2);
    star.publish(&author, 3, 1);
    assert_eq!(star.received(&judge), [2]);
    let message = other.try_recv().unwrap().unwrap();
    assert_eq!((message.from, message.via), (star.nodes[1].peer_id(), star.nodes[0].peer_id()));
    assert_eq!((&*message.data, other.try_recv()), (&b"2"[..], Ok(None)));
}

#[test]
fn a_quick_validator_loses_nothing_of_a_burst() {
    let star = Star::new(2);
    let options = TopicOptions::new().capacity(2000).validator(|_| Verdict::Accept);
    let judge = star.join(&star.mesh(0), options);
    star.publish(&star.topic(1), 2000, 1);
    assert_eq!(star.received(&judge), Vec::from_iter(0..2000));
}

#[test]
fn a_validator_that_hangs_does_not_stop_other_topics() {
    let star = Star::new(2);
    let near = star.mesh(0);
    let far = star.mesh(1);
    let other = far.subscribe("other").unwrap();
    let stuck = star.join(&far, TopicOptions::new().async_validator(|_| pending()));

    star.publish(&star.join(&near, TopicOptions::new()), 1200, 1);
    star.run(near.publish("other", "7")).unwrap();
    assert_eq!(star.received(&other), [7]);
    assert!(stuck.diagnose().problems.contains(&Problem::SlowValidator(1200 - 64 - 32)), "{}", stuck.diagnose());
    star.wait(5 * SECOND);
    assert!(stuck.diagnose().problems.contains(&Problem::SlowValidator(1200)), "{}", stuck.diagnose());
    assert!(!stuck.diagnose().to_string().contains("did not accept"), "{}", stuck.diagnose());
}

#[test]
fn strangers_neither_read_nor_write_in_a_closed_group() {
    let star = Star::new(4);
    let closed = |node, key| star.builder(node).group(Group::new("us", Key::from_bytes([key; 32]))).build().unwrap();
    let meshes = [closed(0, 1), closed(1, 1), closed(2, 2), star.mesh(3)];
    let topics = meshes.each_ref().map(|mesh| star.join(mesh, TopicOptions::new()));
    assert_eq!(topics.each_ref().map(|topic| star.run(topic.publish("0")).unwrap()), [1, 1, 0, 0]);
    assert_eq!(topics.each_ref().map(|topic| star.received(topic).len()), [1, 1, 0, 0]);
    assert_eq!(star.run(meshes[0].next_notice()), Some(Notice::Refused(star.nodes[2].peer_id(), Refusal::WrongKey)));
    assert_says(topics[2].diagnose(), "is not a member of the group");
}

#[test]
fn a_diagnosis_names_why_a_kept_peer_does_not_connect() {
    let star = Star::new(1);
    let address = star.run(star.nodes[0].bind(&Multiaddr::from_socket_addr((star.simulation.ip(1), 4002).into())));
    let builder = Node::builder(identity(2)).swarm_key(septa_core::SwarmKey::from_bytes([7; 32]));
    let private = builder.build(star.simulation.host("private")).unwrap();
    let mesh = Mesh::builder(&private).build().unwrap();
    private.keep(address.unwrap()).unwrap();

    let topic = star.join(&mesh, TopicOptions::new());
    for _ in 0..2 {
        star.wait(20 * SECOND);
        assert_says(topic.diagnose(), "swarm key");
    }
}

#[test]
fn a_diagnosis_names_each_step_that_is_missing() {
    assert_says(Star::new(1).topic(0).diagnose(), "no peer is connected");
    let star = Star::new(2);
    let mesh = star.mesh(0);
    let topic = star.join(&mesh, TopicOptions::new());
    assert_says(topic.diagnose(), "no peer speaks");
    let unsigned = gossip::Config { signing: gossip::Signing::Unsigned, ..gossip::Config::default() };
    let other = star.builder(1).gossip(unsigned).build().unwrap();
    star.wait(3 * SECOND);
    assert_says(topic.diagnose(), "no peer has subscribed");
    let author = star.join(&other, TopicOptions::new());
    assert_says(topic.diagnose(), "no problem is known");
    star.publish(&author, 1, 1);
    assert_says(star.run(mesh.next_notice()).unwrap(), "one end signs");
    assert_says(topic.diagnose(), "one end signs");
}

#[test]
fn errors_name_their_limits() {
    let star = Star::new(1);
    let mesh = star.mesh(0);
    let mut topics: Vec<_> = (0..100).map(|number| mesh.subscribe(&number.to_string()).unwrap()).collect();
    assert_says(mesh.subscribe("more").unwrap_err(), "100 topics");
    assert_eq!(mesh.subscribe("0").unwrap_err(), SubscribeError::AlreadySubscribed);
    topics.pop();
    let topic = mesh.subscribe("99").unwrap();
    assert_eq!(star.run(topic.publish([0; 56_000])), Ok(0));
    assert_says(star.run(topic.publish([0; 56_001])).unwrap_err(), "56000");
    assert_says(star.builder(0).build().unwrap_err(), "already served");
}

#[test]
fn the_last_handle_ends_every_task_and_a_new_mesh_can_follow() {
    let star = Star::new(2);
    let reader = star.topic(0);
    let tasks = star.nodes[1].live_tasks();
    let build = || Mesh::builder(&star.nodes[1]).build().unwrap();
    let topic = star.join(&build(), TopicOptions::new().validator(|_| Verdict::Accept));
    drop(topic.clone());
    star.wait(SECOND);
    assert_eq!(reader.peers(), [star.nodes[1].peer_id()]);
    star.run(async move { topic.publish("0").await }).unwrap();
    assert_eq!(star.received(&reader), [0]);
    assert_eq!((reader.peers(), star.nodes[1].live_tasks()), (vec![], tasks));

    let mesh = star.run(build().shutdown().map(|()| build()));
    star.publish(&star.join(&mesh, TopicOptions::new()), 1, 1);
    assert_eq!(star.received(&reader), [0]);
}

#[test]
fn a_mesh_that_ends_with_its_topic_leaves_no_backoff() {
    let star = Star::new(2);
    let mesh = star.mesh(0);
    let _topic = star.join(&mesh, TopicOptions::new());
    drop(star.topic(1));
    star.wait(3 * SECOND);
    assert_eq!(mesh.inspect(|gossip| gossip.memory().backoffs), 0);
}

#[test]
fn unread_notices_of_losses_are_all_kept() {
    const COUNT: usize = 300;
    let star = Star::new(2);
    let config = gossip::Config { signing: gossip::Signing::Unsigned, max_topics: COUNT, ..Default::default() };
    let mesh = star.builder(0).gossip(config).build().unwrap();
    let signer = star.mesh(1);
    let topics = Vec::from_iter((0..COUNT).map(|number| mesh.subscribe(&number.to_string()).unwrap()));
    star.wait(3 * SECOND);
    for topic in &topics {
        assert_eq!(star.run(signer.publish(topic.name(), "x")), Ok(1));
    }

    star.wait(3 * SECOND);
    for topic in &topics {
        let loss = Notice::LossBegan(topic.name().into(), gossip::Loss::SigningDiffers, star.nodes[1].peer_id());
        assert_eq!(star.run(mesh.next_notice()), Some(loss));
    }
    assert_eq!(mesh.next_notice().now_or_never(), None);
}

#[test]
fn a_shutdown_and_a_disconnect_send_the_queued_messages() {
    for disconnects in [false, true] {
        let star = Star::new(2);
        let near = star.topic(0);
        let far = star.topic(1);
        star.publish(&near, 16, 50_000);
        if disconnects {
            star.nodes[0].disconnect(star.nodes[1].peer_id()).unwrap();
        }
        assert_eq!(star.run(star.nodes[0].shutdown_gracefully(30 * SECOND)), Ok(()));
        star.run(star.nodes[1].shutdown_gracefully(SECOND)).unwrap();
        assert_eq!(std::iter::from_fn(|| star.run(far.recv()).ok()).count(), 16, "disconnects: {disconnects}");
    }
}

#[test]
fn a_shutdown_names_the_messages_that_no_peer_got() {
    let star = Star::new(2);
    let topic = star.topic(0);
    star.publish(&topic, 3, 1);
    let start = star.nodes[0].runtime().now();
    let error = star.run(star.nodes[0].shutdown_gracefully(30 * SECOND)).unwrap_err();
    assert!(error.to_string().starts_with("3 messages on /meshsub/"), "{error}");
    assert!(star.nodes[0].runtime().now() < start.saturating_add(SECOND));
}

#[test]
fn a_replaced_connection_is_a_loss_only_for_a_node_that_has_published() {
    for publishes in [false, true] {
        let star = Star::new(2);
        let _far = star.topic(0);
        let mesh = star.mesh(1);
        let near = star.join(&mesh, TopicOptions::new());
        let mut events = star.nodes[1].events();

        let plan: Plan = "at 0s router-restart 2".parse().unwrap();
        star.simulation.play(&plan.faults).unwrap();
        star.wait(SECOND);
        let _unconfirmed_subscription = mesh.subscribe("other").unwrap();
        star.publish(&near, publishes.into(), 1);
        star.wait(60 * SECOND);

        let mut events = std::iter::from_fn(|| events.try_next());
        assert_eq!(events.any(|event| matches!(event, septa_core::node::Event::Undelivered(_))), publishes);
    }
}

#[test]
fn a_peer_is_heard_again_when_the_application_makes_up_for_its_score() {
    let star = Star::new(2);
    let invalid = Scoring { gossip_threshold: 1.0, ..Scoring::default() };
    assert_says(star.builder(0).scoring(invalid).build().unwrap_err(), "`gossip_threshold` must");
    assert_says(star.builder(0).history_length(6).history_gossip(7).build().unwrap_err(), "`history_length` must");

    let mesh = star.builder(0).scoring(Scoring::default()).build().unwrap();
    let strict = TopicScoring {
        invalid_message_deliveries_weight: -10_000.0,
        invalid_message_deliveries_decay: 0.99,
        ..TopicScoring::default()
    };
    mesh.set_topic_scoring("news", strict).unwrap();
    let options = TopicOptions::new().validator(|it| if it.data == "0" { Verdict::Reject } else { Verdict::Accept });
    let reader = star.join(&mesh, options);
    let author = star.topic(1);
    let peer = star.nodes[1].peer_id();
    assert!(mesh.score(&peer) > Some(0.0));

    for len in [1, 10] {
        star.publish(&author, 1, len);
        assert_eq!(star.received(&reader).len(), 0);
    }
    assert_says(reader.diagnose(), "has a score below");

    mesh.set_application_score(&peer, 1000.0).unwrap();
    star.publish(&author, 1, 10);
    assert!(star.received(&reader).contains(&0));
}

/// Some networks run floodsub as a second router, with topics of its own.
#[test]
fn a_second_mesh_runs_floodsub_beside_gossipsub() {
    let star = Star::new(3);
    let config = gossip::Config { protocols: vec![gossip::FLOODSUB], ..gossip::Config::default() };
    let gossiped =
        [0, 1, 2].map(|node| star.join(&Mesh::builder(&star.nodes[node]).build().unwrap(), TopicOptions::new()));
    let flooded = [0, 1, 2]
        .map(|node| star.join(&star.builder(node).gossip(config.clone()).build().unwrap(), TopicOptions::new()));

    star.publish(&gossiped[1], 1, 10);
    star.publish(&flooded[1], 2, 10);
    assert_eq!(star.received(&gossiped[2]), [0]);
    assert_eq!(star.received(&flooded[2]), [0, 1]);
}

#[test]
fn a_topic_reports_the_peers_that_join_and_leave() {
    let star = Star::new(4);
    let id = |node: usize| star.nodes[node].peer_id();
    let early_mesh = star.mesh(1);
    let early = star.join(&early_mesh, TopicOptions::new());
    let topic = star.topic(0);
    let changes = || {
        star.wait(3 * SECOND);
        Vec::from_iter(std::iter::from_fn(|| topic.next_peer_change().now_or_never().flatten()))
    };
    assert_eq!(changes(), [PeerChange::Joined(id(1))]);

    let _late = star.mesh(2).subscribe("news").unwrap();
    assert_eq!(star.run(topic.next_peer_change()), Some(PeerChange::Joined(id(2))));
    let _other = star.mesh(3).subscribe("weather").unwrap();
    assert_eq!(changes(), []);

    drop(early);
    assert_eq!(changes(), [PeerChange::Left(id(1))]);
    star.run(star.nodes[2].shutdown_gracefully(SECOND)).unwrap();
    assert_eq!(changes(), [PeerChange::Left(id(2))]);

    star.run(star.nodes[0].shutdown_gracefully(SECOND)).unwrap();
    assert_eq!(star.run(topic.next_peer_change()), None);
}

#[test]
fn a_node_behind_a_proxy_has_no_discovery_that_sends_packets() {
    let simulation = Simulation::new(1);
    let builder = Node::builder(identity(1)).dial_with(|_| pending());
    let node = builder.build(simulation.host("node")).unwrap();
    let list = "/dnsaddr/example.com".parse().unwrap();
    for mesh in [Mesh::builder(&node).mdns(true), Mesh::builder(&node).bootstrap([list])] {
        assert!(mesh.build().unwrap_err().to_string().contains("would go around"));
    }
    assert!(Mesh::builder(&node).build().is_ok());
}
