//! Meshes and their topics.

use std::{
    assert_matches,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures_util::future::{join, join_all, join3};
use septa_core::Multiaddr;
use septa_driver::{
    mesh::{Closed, Mesh, Problem, PublishError, RecvError, SubscribeError, Topic, TopicOptions, Verdict, gossip},
    node::{Event, EventFilter, EventKind, Node},
    runtime::Runtime,
};

use super::{
    ends::{Ends, any_addr},
    polled::polled,
    world::{LONG, clean_up, identity},
};

/// Works like [`contract!`](crate::contract!), for the cases that need the feature `mesh`.
///
/// The case that sends multicast runs as in [`udp_contract!`](crate::udp_contract!).
#[macro_export]
macro_rules! mesh_contract {
    (@nodes $ends:expr) => {
        $crate::contract! { @nodes $ends, mesh_nodes,
            dht {
                clients_find_each_other_by_id_and_by_key
                a_value_is_put_only_where_a_server_accepts_it
            }
            topics {
                nodes_that_know_one_address_find_each_other_and_publish
                a_validator_keeps_messages_out
                a_ban_drops_the_unread_messages
                messages_that_have_arrived_can_be_taken_after_a_shutdown
                a_message_published_just_before_a_shutdown_arrives
                a_shutdown_reports_a_message_without_a_subscriber
            }
            networks {
                secp256k1_keys_sign_messages
            }
        }
    };
    (@cases $ends:expr) => {
        $crate::mesh_contract!(@nodes $ends);
        $crate::contract! { @cases $ends,
            content {
                files_and_folders_are_saved_and_passed_on
                saves_of_one_id_take_turns
                a_cancelled_save_does_not_disturb_the_next
                a_shutdown_ends_every_call_and_unlocks_the_store
            }
            dht {
                queries_wait_for_a_place_and_cancelled_ones_free_theirs
                a_panic_of_a_validator_refuses_only_its_value
                a_task_of_the_application_can_be_the_store
                a_shutdown_ends_every_query
            }
            registry {
                a_mirror_serves_a_team_whose_publishers_have_left
                the_catalogue_outlasts_a_shutdown_that_wakes_every_caller
            }
            topics {
                a_validator_can_use_the_mesh_and_panic
                cancelled_calls_lose_and_repeat_nothing
                a_shutdown_of_the_node_wakes_every_caller
                a_shutdown_reports_a_message_without_a_verdict
                the_end_of_a_mesh_reports_a_message_without_a_verdict
                a_subscriber_that_shuts_down_at_once_has_nothing_undelivered
            }
        }
    };
    (simulated $ends:expr) => {
        $crate::mesh_contract!(@cases $ends);
        $crate::contract! { @nodes $ends, mdns_nodes, topics { neighbours_find_each_other_by_multicast } }
    };
    (nodes $ends:expr) => {
        $crate::mesh_contract!(@nodes $ends);
        $crate::mesh_contract!(@multicast $ends);
    };
    (@multicast $ends:expr) => {
        #[test]
        #[ignore = "sends multicast: run it under interop/netns"]
        fn neighbours_find_each_other_by_multicast() {
            assert!(std::env::var_os("SEPTA_NETNS").is_some(), "run this test under interop/netns");
            $crate::nodes::topics::neighbours_find_each_other_by_multicast(&$ends);
        }
    };
    ($ends:expr) => {
        $crate::mesh_contract!(@cases $ends);
        $crate::mesh_contract!(@multicast $ends);
    };
}

struct Member {
    node: Node,
    mesh: Mesh,
    topic: Topic,
}

async fn member(runtime: &Arc<dyn Runtime>, seed: u8, known: Vec<Multiaddr>) -> Member {
    let node = Node::builder(identity(seed)).build(runtime.clone()).unwrap();
    node.bind(&any_addr()).await.unwrap();
    // Printing a backtrace can take seconds.
    let config = gossip::Config { validation_timeout: LONG, ..gossip::Config::default() };
    let mesh = Mesh::builder(&node).gossip(config).bootstrap(known).build().unwrap();
    Member { topic: mesh.subscribe("news").unwrap(), node, mesh }
}

async fn pair(ends: &Ends) -> [Member; 2] {
    let bob = member(&ends.listener, 1, Vec::new()).await;
    let alice = member(&ends.dialer, 2, bob.node.listen_addrs()).await;
    alice.topic.wait_for_peers(1).await.unwrap();
    [alice, bob]
}

async fn end(members: &[Member]) {
    join_all(members.iter().map(|member| clean_up(&member.node))).await;
}

/// Only accepted messages arrive, and a panic costs one message.
pub async fn a_validator_can_use_the_mesh_and_panic(ends: &Ends) {
    let [alice, bob] = pair(ends).await;
    let mesh = bob.mesh.clone();
    let judge = move |data: &[u8]| {
        // This takes every lock of the mesh.
        drop(mesh.subscribe("other").unwrap());
        assert_ne!(data, b"panic", "on purpose");
        if data == b"good" { Verdict::Accept } else { Verdict::Ignore }
    };
    let blocking = judge.clone();
    for (name, options) in [
        ("blocking", TopicOptions::new().validator(move |message| blocking(&message.data))),
        ("async", TopicOptions::new().async_validator(move |message| std::future::ready(judge(&message.data)))),
    ] {
        let (near, far) = (alice.mesh.subscribe(name).unwrap(), bob.mesh.subscribe_with(name, options).unwrap());
        near.wait_for_peers(1).await.unwrap();
        for data in ["bad", "panic", "good"] {
            near.publish(data).await.unwrap();
        }
        assert_eq!(far.recv().await.unwrap().data, "good");
        assert!(far.diagnose().problems.contains(&Problem::ValidatorPanicked(1)));
    }
    end(&[alice, bob]).await;
}

/// Calls are dropped whenever they would wait.
pub async fn cancelled_calls_lose_and_repeat_nothing(ends: &Ends) {
    let [alice, bob] = pair(ends).await;
    let publish = async {
        for number in 0..100 {
            while polled(1, alice.topic.publish([number])).await.is_none() {
                ends.pause().await;
            }
        }
    };
    let receive = async {
        for number in 0..100 {
            let message = ends.until_answered(async || polled(1, bob.topic.recv()).await.ok_or(())).await;
            assert_eq!(*message.unwrap().data, [number]);
        }
    };
    join(receive, publish).await;
    end(&[alice, bob]).await;
}

/// Returns Bob's topic once its validator has a message of Alice, which it never judges.
async fn topic_with_unjudged_message(ends: &Ends, alice: &Member, bob: &Member) -> Topic {
    let is_called = Arc::new(AtomicBool::new(false));
    let options = TopicOptions::new().async_validator({
        let is_called = is_called.clone();
        move |_| {
            is_called.store(true, Ordering::Relaxed);
            std::future::pending()
        }
    });
    let near = alice.mesh.subscribe("slow").unwrap();
    let far = bob.mesh.subscribe_with("slow", options).unwrap();
    near.wait_for_peers(1).await.unwrap();
    near.publish("unjudged").await.unwrap();
    ends.eventually(|| is_called.load(Ordering::Relaxed)).await;
    far
}

/// A message that the validator still has never reaches its topic.
pub async fn a_shutdown_reports_a_message_without_a_verdict(ends: &Ends) {
    let [alice, bob] = pair(ends).await;
    let topic = topic_with_unjudged_message(ends, &alice, &bob).await;

    assert_eq!(bob.node.shutdown_gracefully(LONG).await.unwrap_err().unread, 1);
    assert_eq!(topic.recv().await, Err(RecvError::Closed));
    end(&[alice, bob]).await;
}

/// The node runs on, so the report is an event.
pub async fn the_end_of_a_mesh_reports_a_message_without_a_verdict(ends: &Ends) {
    let [alice, bob] = pair(ends).await;
    let mut events = bob.node.subscribe(EventFilter::new().kind(EventKind::Unread));
    let topic = topic_with_unjudged_message(ends, &alice, &bob).await;

    bob.mesh.shutdown().await;
    assert_eq!(topic.recv().await, Err(RecvError::Closed));
    let event = events.next().await;
    assert_matches!(event, Some(Event::Unread { peer, .. }) if peer == alice.node.peer_id());
    end(&[alice, bob]).await;
}

/// The deadline cuts off a subscription that the peer has not confirmed, which is no data of the application.
pub async fn a_subscriber_that_shuts_down_at_once_has_nothing_undelivered(ends: &Ends) {
    let [alice, bob] = pair(ends).await;
    let near = alice.mesh.subscribe("late").unwrap();
    let _far = bob.mesh.subscribe("late").unwrap();
    near.wait_for_peers(1).await.unwrap();

    // On a busy machine, the shutdown can fail for unread input.
    if let Err(error) = bob.node.shutdown_gracefully(Duration::ZERO).await {
        assert_eq!(error.undelivered, []);
    }
    end(&[alice, bob]).await;
}

/// Waiting calls end, and later ones fail.
pub async fn a_shutdown_of_the_node_wakes_every_caller(ends: &Ends) {
    let members = pair(ends).await;
    let Member { mesh, topic, .. } = &members[0];
    let (results, ()) = join(join3(topic.recv(), topic.wait_for_peers(2), mesh.next_notice()), end(&members)).await;
    assert_eq!(results, (Err(RecvError::Closed), Err(Closed), None));
    assert_eq!(topic.publish("late").await, Err(PublishError::Closed));
    assert_eq!(mesh.subscribe("late").unwrap_err(), SubscribeError::Closed);
    assert_eq!(topic.diagnose().problems, [Problem::Closed]);
    mesh.shutdown().await;
}
