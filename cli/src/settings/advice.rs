//! Rewrites the advice of the libraries, which names their settings, for the users of the program.

/// Each phrase of a library, with what the program offers instead.
const PHRASES: &[(&str, &str)] = &[
    ("raise `max_bytes`", "raise --state-memory on all members"),
    ("raise `max_keys`", "raise --state-keys on all members"),
    ("raise max_bytes", "raise --cache-memory of septa node"),
    ("raise `max_members`", "raise --max-members"),
    ("start it with `snapshots`", "start septa node with --snapshots"),
    ("leave out `require_snapshot`", "leave out --require-snapshot"),
    ("with it as its second key", "with it as --second-key-file"),
    ("use `start_alone`", "start septa node with --join-timeout 10s"),
    (" and the addresses that the node listens on and announces", ", --listen and --announce"),
    ("try again, or raise max_requests", "try again"),
    ("wait for one, or raise max_fetches", "wait for one"),
    ("remove one or raise the limit", "raise --book-peers or --book-memory"),
    ("remove a peer or raise the limit", "raise --book-peers or --book-memory"),
    ("lift one or raise the limit", "lift one with septa unban"),
    // These two are errors of an endpoint. No command that has --max-connections uses one.
    ("close one or raise max_connections", "try again later"),
    ("raise max_connections", "try again later"),
    ("raise `max_seen` if this rate is expected", "send less"),
    (", or raise `max_backlog_bytes` and, for long messages, `max_cache_bytes`", ""),
    ("; `max_queue_messages` and `max_queue_bytes` limit that", ""),
    (", or raise `max_message_len` on all peers", ""),
    (", or raise `max_message_len` if all peers read them", ""),
    (", or switch `replay_window` off", ""),
    ("; use the same `message_id`", ""),
    ("use the same `signing` on both", "sign them on both"),
    ("set `dnsaddr_scope` to allow private addresses in /dnsaddr records", "give private addresses without /dnsaddr"),
    ("read faster, or raise the topic's `capacity`", "read faster"),
    ("raise `max_records`", "raise --dht-records of septa node"),
    ("raise `Values::max_bytes` or `max_bytes_per_peer`", "raise --dht-memory of septa node"),
    // The program has raised its soft limit as far as it can.
    ("check `ulimit -n`", "raise the hard limit of open files, which `ulimit -Hn` shows"),
    ("raise the limit, see `ulimit -n`", "raise the hard limit of open files, which `ulimit -Hn` shows"),
];

/// Returns the text with advice that works in this program.
pub(crate) fn advice(text: impl ToString) -> String {
    PHRASES.iter().fold(text.to_string(), |text, (of_library, of_program)| text.replace(of_library, of_program))
}

/// Returns the advice for a limit of the node that was reached, if an option sets that limit.
pub(crate) fn limit_advice(limit: &str) -> Option<&'static str> {
    match limit {
        "max_connections" => Some("raise --max-connections"),
        "max_inbound" => Some("raise --max-inbound"),
        "book.max_peers" => Some("raise --book-peers"),
        "book.max_bytes" => Some("raise --book-memory"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use septa_core::{Multiaddr, node::DialFailure, testing::identity};
    use septa_driver::{
        cluster::{CacheError, Problem, StateError},
        mesh::gossip::Loss,
    };

    use super::*;
    use crate::settings::names;

    #[test]
    fn lost_messages_name_no_setting_of_the_library() {
        use Loss::{ConnectionLost, QueueFull, Replayed, SeenFull, SigningDiffers, TooLong, TooLongToForward};
        let causes = [ConnectionLost, QueueFull, Replayed, SeenFull, SigningDiffers, TooLong, TooLongToForward];
        for text in causes.map(advice) {
            assert!(!text.contains('`'), "{text}");
        }
    }

    #[test]
    fn the_errors_of_a_cluster_recommend_settings_of_the_program() {
        let (peer, addr) = (identity(1).peer_id(), Multiaddr::from_socket_addr(([127, 0, 0, 1], 1).into()));
        for (text, count) in [
            (advice(StateError::TooManyKeys(1)), 1),
            (advice(Problem::StateFull(StateError::TooManyBytes(1))), 1),
            (advice(CacheError::TooLarge { max_bytes: 1 }), 1),
            (advice(Problem::Full), 1),
            (advice(CacheError::Busy), 0),
            (advice(Problem::NoSeedAnswers { addr, cause: DialFailure::Refused }), 1),
            (advice(Problem::Undialable { peer }), 2),
            (advice(Problem::MemberUnreachable { peer }), 2),
        ] {
            let flags = text.split(' ').filter_map(|word| names::find(word.strip_prefix("--")?));
            assert!(flags.count() == count && !text.contains(['`', '_']), "{text}");
        }
    }
}
