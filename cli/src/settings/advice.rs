//! Rewrites the advice of the libraries, which names their settings, for the users of the program.

/// Each phrase of a library, with what the program offers instead.
const PHRASES: [(&str, &str); 12] = [
    ("raise `max_bytes`", "raise --state-memory on all members"),
    ("raise `max_keys`", "raise --state-keys on all members"),
    ("raise max_bytes", "raise --cache-memory"),
    ("use `start_alone`", "pass --join-timeout 10s"),
    (" and the addresses that the node listens on and announces", ", --listen and --announce"),
    ("try again, or raise max_requests", "try again"),
    ("wait for one, or raise max_fetches", "wait for one"),
    ("close one or raise max_connections", "try again later"),
    ("raise max_connections", "try again later"),
    ("raise `max_seen` if this rate is expected", "send less"),
    ("send less, or raise `max_queue_messages` and `max_queue_bytes`", "send less"),
    ("read faster, or raise the topic's `capacity`", "read faster"),
];

/// Returns the text with advice that works in this program.
pub(crate) fn advice(text: impl ToString) -> String {
    PHRASES.iter().fold(text.to_string(), |text, (of_library, of_program)| text.replace(of_library, of_program))
}

#[cfg(test)]
mod tests {
    use septa_core::{Multiaddr, node::DialFailure, testing::identity};
    use septa_driver::cluster::{CacheError, Problem, StateError};

    use super::*;
    use crate::settings::names;

    #[test]
    fn the_errors_of_a_cluster_recommend_settings_of_the_program() {
        let (peer, addr) = (identity(1).peer_id(), Multiaddr::from_socket_addr(([127, 0, 0, 1], 1).into()));
        for (text, count) in [
            (advice(StateError::TooManyKeys(1)), 1),
            (advice(Problem::StateFull(StateError::TooManyBytes(1))), 1),
            (advice(CacheError::TooLarge { max_bytes: 1 }), 1),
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
