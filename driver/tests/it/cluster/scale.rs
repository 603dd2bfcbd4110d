//! Many keys, many messages and many members.

use futures_util::future::{join, join_all};
use septa_core::ProtocolId;
use septa_driver::cluster::{CacheOptions, Cluster, Error, TopicError, TopicEvent};

use super::{Site, options};

#[test]
fn many_keys_are_written_and_read_in_one_call() {
    let site = Site::new([1, 2, 3]);
    let caches =
        [0, 1, 2].map(|node| site.join(node, options(1)).unwrap().cache("c", CacheOptions::default()).unwrap());
    let entries = Vec::from_iter((0..3000_u32).map(|number| ((number % 2999).to_string(), number)));
    site.run(caches[0].put_many(entries.iter().map(|(key, value)| (key, value)))).unwrap();
    let values = site.run(caches[1].get_many::<u32>((0..3000).map(|key| key.to_string()))).unwrap();
    assert_eq!(values, Vec::from_iter([2999].into_iter().chain(1..2999).map(Some).chain([None])));
    assert!(site.run(caches[2].get_many::<u32>(["1", &"long".repeat(100_000)])).is_err());
}

#[test]
fn a_burst_of_messages_waits_for_room_and_arrives_whole() {
    let site = Site::new([1, 2]);
    let [one, other] = [0, 1].map(|node| site.join(node, options(1)).unwrap());
    let (topic, mut subscription) = (one.topic("news"), other.topic("news").subscribe().unwrap());
    let publish = async {
        for number in 0..200 {
            topic.publish(&[number; 1 << 16][..]).await.unwrap();
        }
        assert_eq!(topic.publish(&[0; (1 << 16) + 1][..]).await, Err(Error::Topic(TopicError::MessageTooLong)));
        one.leave().await.unwrap();
    };
    let read = async {
        for number in 0..200 {
            let Some(TopicEvent::Message(message)) = subscription.next().await else { panic!("{number} is missed") };
            assert_eq!(message.value::<Vec<u8>>().unwrap()[0], number);
        }
        assert_eq!(join(subscription.next(), other.leave()).await, (None, Ok(())));
    };
    site.run(join(publish, read));
}

#[test]
fn idle_connections_close_unless_the_application_has_a_stream() {
    let site = Site::new(1..=66);
    // With one owner there are no partners.
    let options = options(1).max_members(100).owners(1).seeds([site.addr(1)]);
    let clusters = site.run(join_all(site.nodes.iter().map(|node| Cluster::join(node, options.clone()))));
    let (cluster, node) = (clusters[5].as_ref().unwrap(), &site.nodes[5]);
    site.wait(20);
    let far = Vec::from_iter(site.nodes[6..].iter().filter(|other| node.connection(&other.peer_id()).is_none()));
    assert!(far.len() > 45 && cluster.members().len() == 66, "{}", far.len());
    site.run(cluster.cache("c", CacheOptions::default()).unwrap().clear()).unwrap();
    let protocol = ProtocolId::from_static("/application/1");
    let _served = far[0].accept(protocol.clone()).unwrap();
    let _stream = site.run(node.connection(&far[0].peer_id()).unwrap().open_stream(&[protocol])).unwrap();
    site.wait(80);
    assert_eq!(far.iter().rposition(|other| node.connection(&other.peer_id()).is_some()), Some(0));
}
