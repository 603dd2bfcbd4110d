//! Septa against stock peers in other languages: every case with Septa dialing and with Septa listening.
//!
//! `README.md` tells how to build the peers and to run one case. The peers of a case are processes of their own, Septa
//! too, so that each sees the others as strangers do.

mod b3sum;
mod bindings;
mod bitswap;
mod cases;
mod chats;
#[path = "../cli/mod.rs"]
mod cli;
mod dht;
mod dht_edges;
mod dht_values;
mod failover;
mod gossip;
mod ipns;
mod kubo;
mod late_readers;
mod mdns;
mod nat;
mod netns;
mod networks;
mod peer;
mod proxy;
mod quic;
mod request_response;
mod suite;
mod tls;
mod transport;
mod wait;
mod websocket;

/// Names a test for each peer, each end that dials and each case: `go::septa_dials::pings`.
macro_rules! table {
    ($($peer:ident: $program:ident)* => $cases:tt, once: $once:tt) => {$(
        mod $peer {
            mod septa_dials {
                tests! { (crate::cases::septa_dials) crate::peer::Program::$program, $cases }
            }
            mod septa_listens {
                tests! { (crate::cases::septa_listens) crate::peer::Program::$program, $cases }
            }
            tests! { (crate::cases::alone) crate::peer::Program::$program, $once }
        }
    )*};
}

macro_rules! tests {
    (($run:path) $program:expr, [$($case:ident)*]) => {$(
        #[tokio::test]
        async fn $case() {
            $run($program, crate::cases::$case).await;
        }
    )*};
}

table! {
    go: Go
    js: Js
    js2: Js2
    old_go: OldGo
    py: Py
    rust: Rust
    => [
        each_learns_who_the_other_is
        echoes_of_nothing_to_a_mebibyte
        echoes_16_mebibytes
        loses_no_byte_of_1000_replies
        loses_no_byte_of_300_half_closed_streams
        fifty_streams_at_once
        a_handler_may_read_to_the_end_first
        a_handler_may_close_without_reading
        a_killed_listener_comes_back_on_its_port
    ],
    once: [
        every_key_type
        both_dial_at_once
        pings_and_idle_time
    ]
}
