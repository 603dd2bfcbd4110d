//! Gossipsub between Septa and stock peers.

pub(crate) mod cases;
mod chat;
mod fields;
mod hub;
mod identify;
mod long;
mod networks;
mod peering;
pub(crate) mod steps;

/// Names a test for each peer and each case: `gossip::go::a_hundred_topics`.
macro_rules! gossip_table {
    ($($peer:ident: $program:ident)* => $cases:tt) => {$(
        mod $peer {
            super::gossip_table! { @tests $program $cases }
        }
    )*};
    (@tests $program:ident [$($case:ident)*]) => {$(
        #[tokio::test]
        async fn $case() {
            super::cases::$case(crate::peer::Program::$program).await;
        }
    )*};
}
use gossip_table;

gossip_table! {
    go: Go
    js: Js
    py: Py
    rust: Rust
    => [
        signed_on_1_1
        signed_on_1_2
        unsigned_on_1_1
        unsigned_on_1_2
        authors_with_every_key_type
        a_hundred_topics
        long_frames_each_followed_by_another
        septa_repairs_by_iwant
        septa_is_repaired_by_iwant
        septa_offers_400_ids
        septa_is_offered_400_ids
        prune_backoff_and_subscribing_again
        each_quits_and_starts_again
    ]
}

// The other cases mostly wait for timers.
gossip_table! {
    old_go: OldGo
    => [
        signed_on_1_1
        signed_on_1_2
        unsigned_on_1_2
        long_frames_each_followed_by_another
        septa_repairs_by_iwant
        septa_is_repaired_by_iwant
    ]
}
