//! Gossip on the real carrier, against peers that send any bytes.

use septa_core::testing::fuzz::any_machine;

use super::scripted_gossip::{OWN, node};
use crate::gossip::{Config, Scoring, Signing, TopicScoring};

/// Feeds a node arbitrary RPCs while its streams stall and break. Its tables must stay within their limits.
pub fn gossip_bytes(data: &[u8]) {
    let [mode, data @ ..] = data else { return };
    let config = Config {
        signing: if mode % 4 == 0 { Signing::Signed } else { Signing::Unsigned },
        max_topics_per_peer: 2,
        max_backoffs: 2,
        max_seen: 8,
        max_unwanted_ids: 2,
        max_queue_messages: 2,
        max_backlog_bytes: 2048,
        max_cache_bytes: 2048,
        idontwant_len: 1,
        ..Config::default()
    };
    let mut gossip = node(config, OWN, *mode);
    if mode & 4 != 0 {
        let topics = [("a".into(), TopicScoring::default())].into();
        let scoring = Scoring { topics, accept_px_threshold: 0.0, ..Scoring::default() };
        gossip = gossip.with_scoring(scoring).unwrap().with_prune_exchange();
    }

    any_machine(data, gossip, |node, now, command| {
        let [kind, data @ ..] = command else { return };
        let topic = ["a", "b"][usize::from(kind % 2)];
        match kind / 2 % 4 {
            0 | 1 => _ = node.subscribe(now, topic),
            2 => _ = node.unsubscribe(now, topic),
            _ => _ = node.publish(now, topic, data),
        }
        let (memory, config, peers) = (node.memory(), node.config(), node.all_peers().count());
        assert!(memory.remote_topics <= peers * config.max_topics_per_peer);
        assert!(memory.unwanted_ids <= peers * config.max_unwanted_ids);
        assert!(memory.backlog_bytes <= config.max_backlog_bytes);
        assert!(memory.queued_messages <= peers * config.max_queue_messages);
        assert!(memory.backoffs <= config.max_backoffs && memory.seen <= config.max_seen);
        assert!(memory.cache_bytes <= config.max_cache_bytes);
    });
}
