//! Texts that types commonly parse.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};
use std::sync::LazyLock;

use crate::testing::{fuzz::scripted_node::PEERS, swarm::peer_id};

pub(super) const ADDRESSES: [&str; 4] =
    ["/ip4/127.0.0.1/tcp/1", "/ip6/::1/udp/0/quic-v1", "/dns4/localhost/tcp/65535/ws", "/p2p-circuit"];

/// A handler may connect to an address, so none of them leads to another machine.
const FIXED: &[&[&str]] = &[
    &[
        "2024-02-29T12:00:00Z",
        "1970-01-01T00:00:00Z",
        "1969-12-31T23:59:59.999999999Z",
        "2016-12-31T23:59:60Z",
        "2038-01-19T03:14:08+14:00",
        "0000-01-01T00:00:00Z",
        "9999-12-31T23:59:59Z",
        "+262142-12-31T23:59:59Z",
    ],
    &["2024-02-29T12:00:00", "1970-01-01T00:00:00", "0000-01-01T00:00:00", "9999-12-31T23:59:59"],
    &["2024-02-29 12:00:00", "1970-01-01 00:00:00", "9999-12-31 23:59:59"],
    &["2024-02-29 12:00:00.0", "1970-01-01 00:00:00.0", "9999-12-31 23:59:59.9"],
    &["2024-02-29 12:00:00.0 +00:00:00", "1969-12-31 23:59:59.0 +00:00:00", "9999-12-31 23:59:59.9 -12:00:00"],
    &["2024-02-29T12:00:00+00:00[UTC]", "1969-12-31T23:59:59+00:00[UTC]"],
    &["Thu, 29 Feb 2024 12:00:00 GMT", "Thu, 01 Jan 1970 00:00:00 GMT"],
    &["2024-02-29", "1970-01-01", "1969-12-31", "2023-01-31", "0000-01-01", "9999-12-31", "+262142-12-31"],
    &["12:00:00.0", "00:00:00.0", "23:59:59.999999999"],
    &["Monday", "Sunday"],
    &["January", "February", "December"],
    &["UTC", "Pacific/Kiritimati"],
    &["1s", "0s", "1000000h"],
    &["PT1S", "PT0S", "-PT1S", "P9999Y"],
    &[
        "00000000-0000-4000-8000-000000000001",
        "00000000-0000-7000-8000-000000000002",
        "00000000-0000-0000-0000-000000000000",
        "ffffffff-ffff-ffff-ffff-ffffffffffff",
    ],
    &["127.0.0.1", "0.0.0.0", "127.255.255.255"],
    &["::1", "::", "::ffff:127.0.0.1"],
    &["127.0.0.1:1", "0.0.0.0:0", "127.0.0.1:65535"],
    &["[::1]:1", "[::]:0", "[::1]:65535"],
    &["127.0.0.0/8", "0.0.0.0/0", "127.0.0.1/32"],
    &["::1/128", "::/0"],
    &["02:00:00:00:00:01", "ff:ff:ff:ff:ff:ff"],
    &["https://a.invalid/", "http://a:b@a.invalid:0/a/%2e%2e?a=b&a#c", "http://[::1]:1", "data:,", "a://b.invalid"],
    &["a@a.invalid", "a+b@b.invalid"],
    &["text/plain", "*/*"],
    &["1.0.0", "0.0.0", "1.0.0-a+b", "18446744073709551615.0.0"],
    &["1", "0", "-1", "0.5", "255", "4294967295", "18446744073709551615", "79228162514264337593543950335"],
    &["YQ==", "", "////"],
    &ADDRESSES,
];

/// The digits of ids, hashes, keys and signatures. A ULID has 26.
const HEX_LENGTHS: [usize; 7] = [16, 24, 26, 32, 40, 64, 128];

/// Texts for each syntax: first an ordinary one, then extremes.
pub(super) static SYNTAXES: LazyLock<Vec<Vec<String>>> = LazyLock::new(|| {
    let mut all: Vec<Vec<String>> = FIXED.iter().map(|texts| texts.iter().map(ToString::to_string).collect()).collect();
    all.extend(HEX_LENGTHS.map(|len| ["1", "0", "f"].map(|digit| digit.repeat(len)).into()));
    all.push((0..PEERS).map(|peer| peer_id(peer).to_string()).collect());
    all
});
