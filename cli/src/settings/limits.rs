//! The limits on connections and on the address book, and the limits that follow from them.

use septa_core::node::{BookLimits, Config, book_file::MAX_FILE_LEN};

use super::{Layers, count, count_up_to, memory};
use crate::{args::LimitArgs, failure::Failure, output::warn, process};

/// The program raises its limit of open files to a little more than this.
const MAX_CONNECTIONS: usize = 1_000_000;
/// File descriptors for listeners, stores and the clients of `--socket` and `--http`.
const OTHER_FILES: usize = 64;
/// The largest book that fits a file. As text, an IP address takes up to 1.7 times the bytes that the book counts.
const MAX_STORED_BYTES: usize = (MAX_FILE_LEN / 2) as usize;

/// Where a node keeps its address book.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum BookStorage {
    Memory,
    File,
}

/// The name of a setting, and why its value cannot work.
type Mistake = (&'static str, String);

/// Parses a number of connections.
pub(crate) fn connections(text: &str) -> Result<usize, String> {
    count_up_to(text, MAX_CONNECTIONS)
}

/// Returns the limits of `septa node`. Without a cluster, `max_members` is 0.
pub(super) fn read(layers: &mut Layers, max_members: usize, storage: BookStorage) -> Config {
    let args = LimitArgs {
        max_connections: layers.one("max-connections", connections),
        max_inbound: layers.one("max-inbound", connections),
        book_peers: layers.one("book-peers", count),
        book_memory: layers.one("book-memory", memory),
    };
    let config = derive(&args, max_members);
    for (name, why) in mistakes(&args, &config, max_members, storage) {
        layers.reject(name, why);
    }
    if layers.mistakes.is_empty() {
        check_open_files(&args, &config);
    }
    config
}

/// Returns the limits of `septa listen` or `septa relay`.
pub(crate) fn of_flags(args: &LimitArgs, storage: BookStorage) -> Result<Config, Failure> {
    let config = derive(args, 0);
    if let Some((name, why)) = mistakes(args, &config, 0, storage).first() {
        return Err(Failure::usage(format_args!("--{name}: {why}")));
    }
    check_open_files(args, &config);
    Ok(config)
}

/// Applies the chosen limits. Those that depend on them keep the proportions of the defaults.
fn derive(args: &LimitArgs, max_members: usize) -> Config {
    let default = Config::for_cluster(max_members);
    let for_inbound = grow(default.max_connections, args.max_inbound, default.max_inbound);
    let max_connections = args.max_connections.unwrap_or(for_inbound);
    let share = |limit| scale(limit, max_connections, default.max_connections);
    let max_inbound = args.max_inbound.unwrap_or(share(default.max_inbound));
    // Below `max_inbound`, trimming would close connections that the operator has allowed.
    let high_watermark = share(default.high_watermark).max(max_inbound.midpoint(max_connections));

    let BookLimits { max_peers, max_bytes, .. } = default.book;
    let book = BookLimits {
        max_peers: args.book_peers.unwrap_or(grow(max_peers, args.book_memory, max_bytes)),
        max_bytes: args.book_memory.unwrap_or(grow(max_bytes, args.book_peers, max_peers)),
        ..default.book
    };

    Config {
        max_connections,
        max_inbound,
        high_watermark,
        low_watermark: scale(default.low_watermark, high_watermark, default.high_watermark),
        // Networks beyond this table would have to share the limit of one.
        max_prefixes: default.max_prefixes.max(max_connections),
        book,
        ..default
    }
}

/// Raises `limit` by the factor by which another limit was raised above its default.
fn grow(limit: usize, other: Option<usize>, other_default: usize) -> usize {
    scale(limit, other.unwrap_or(other_default), other_default).max(limit)
}

/// Multiplies by a fraction, and rounds up.
fn scale(value: usize, numerator: usize, denominator: usize) -> usize {
    let scaled = (value as u128 * numerator as u128).div_ceil(denominator as u128);
    usize::try_from(scaled).unwrap_or(usize::MAX)
}

/// Returns the conflicts among the limits. Each names a setting that the operator has given.
fn mistakes(args: &LimitArgs, config: &Config, max_members: usize, storage: BookStorage) -> Vec<Mistake> {
    let Config { max_connections, max_inbound, .. } = *config;
    let mut mistakes = Vec::new();

    if max_inbound > max_connections {
        let why = format!("{max_inbound} exceeds --max-connections {max_connections}; raise that, or leave it out");
        mistakes.push(("max-inbound", why));
    }
    if max_inbound < max_members {
        let name = if args.max_inbound.is_some() { "max-inbound" } else { "max-connections" };
        let why = format!(
            "{max_inbound} inbound connections are too few for {max_members} members; raise it, or lower --max-members"
        );
        mistakes.push((name, why));
    }

    if storage == BookStorage::File && config.book.max_bytes > MAX_STORED_BYTES {
        let default = BookLimits::default();
        let (name, max) = match args.book_memory {
            Some(_) => ("book-memory", format!("{}M", MAX_STORED_BYTES >> 20)),
            None => ("book-peers", scale(default.max_peers, MAX_STORED_BYTES, default.max_bytes).to_string()),
        };
        mistakes.push((name, format!("the address book could outgrow its file; write at most {max}")));
    }
    mistakes
}

/// Warns if the chosen connections exceed the limit of open files. That is no error, because QUIC needs none.
fn check_open_files(args: &LimitArgs, config: &Config) {
    let is_chosen = args.max_connections.is_some() || args.max_inbound.is_some();
    let needed = config.max_connections + config.reserved_connections + OTHER_FILES;
    if is_chosen
        && let Some(limit) = process::file_limit()
        && limit < needed
    {
        warn(format_args!(
            "{} connections over TCP need {needed} open files, but this process can have {limit}; raise the hard \
             limit, which `ulimit -Hn` shows",
            config.max_connections
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_options_the_limits_are_those_of_the_library() {
        for max_members in [0, 64, 65, 1024] {
            assert_eq!(derive(&LimitArgs::default(), max_members), Config::for_cluster(max_members));
        }
    }

    #[test]
    fn one_option_raises_the_limits_that_depend_on_it() {
        let by_total = LimitArgs { max_connections: Some(10_240), book_peers: Some(200_000), ..LimitArgs::default() };
        let by_inbound = LimitArgs { max_inbound: Some(7680), book_memory: Some(128 << 20), ..LimitArgs::default() };
        for args in [by_total, by_inbound] {
            let config = derive(&args, 0);
            assert_eq!([config.max_connections, config.max_inbound, config.max_prefixes], [10_240, 7680, 10_240]);
            assert_eq!([config.high_watermark, config.low_watermark], [9000, 7000]);
            assert_eq!([config.book.max_peers, config.book.max_bytes], [200_000, 128 << 20]);
            assert!(mistakes(&args, &config, 0, BookStorage::File).is_empty());
        }
    }

    #[test]
    fn accepted_limits_are_valid_and_trim_no_allowed_inbound_connection() {
        let counts = [None, Some(1), Some(2), Some(767), Some(1000), Some(1025), Some(MAX_CONNECTIONS)];
        for max_connections in counts {
            for max_inbound in counts {
                let args = LimitArgs { max_connections, max_inbound, book_peers: Some(1), book_memory: Some(64 << 10) };
                for max_members in [0, 64, 1024] {
                    let config = derive(&args, max_members);
                    if mistakes(&args, &config, max_members, BookStorage::File).is_empty() {
                        assert!(config.validate().is_ok(), "{args:?}");
                        assert!(config.high_watermark >= config.max_inbound, "{args:?}");
                    }
                }
            }
        }
    }
}
