//! Septa on both ends, behind each kind of router.

use tokio::time::Instant;

use super::{between, dialer, echoes, is_full, listener, relay, within};
use crate::{peer::Program::Septa, wait::until_listed};

/// Connects two hosts, checks that both ends agree on the path and that it carries data, and returns it.
pub(super) async fn path([from, to]: [&'static str; 2]) -> String {
    let (_relay, relay) = relay(Septa, "unlimited").await;
    let ((mut listener, addr), mut dialer) = (listener(to, Septa, &relay, "").await, dialer(from, Septa, "").await);
    let start = Instant::now();
    let path = dialer.ask(&format!("settle {addr}")).await;
    within(3, start);
    until_listed(&mut listener, &format!("path {}", dialer.id()), &path).await;
    echoes(&mut dialer, &listener, 200_000).await;
    path
}

/// Names two tests for each row, one for each end that dials.
macro_rules! rows {
    ($($name:ident: $kinds:expr, $hosts:expr => $path:literal,)*) => {$(
        mod $name {
            #[tokio::test]
            async fn first_dials() {
                super::between($kinds, async { assert_eq!(super::path($hosts).await, $path) }).await;
            }

            #[tokio::test]
            async fn second_dials() {
                let [first, second] = $hosts;
                super::between($kinds, async { assert_eq!(super::path([second, first]).await, $path) }).await;
            }
        }
    )*};
}

rows! {
    home_home: ["restricted", "restricted"], ["a", "b"] => "direct",
    carrier_home: ["carrier", "restricted"], ["a", "b"] => "direct",
    carrier_carrier: ["carrier", "carrier"], ["a", "b"] => "direct",
    mapped_symmetric: ["mapped", "symmetric"], ["a", "b"] => "direct",
    symmetric_home: ["symmetric", "restricted"], ["a", "b"] => "relayed",
    symmetric_carrier: ["symmetric", "carrier"], ["a", "b"] => "relayed",
    symmetric_symmetric: ["symmetric", "symmetric"], ["a", "b"] => "relayed",
    udp_blocked_home: ["no-udp", "restricted"], ["a", "b"] => "direct",
    same_home: ["restricted", "restricted"], ["b", "b2"] => "direct",
    late_home: ["late", "restricted"], ["a", "b"] => "direct",
}

/// A packet that is 20 ms early takes the port, and on a busy machine that can happen in every try.
#[tokio::test]
async fn routers_that_accept_strangers_leave_a_working_path() {
    between(["accepting", "accepting"], async {
        let path = path(["a", "b"]).await;
        assert!(path == "direct" || !is_full(), "{path}");
    })
    .await;
}

#[tokio::test]
async fn connect_says_when_only_a_limited_relay_is_left() {
    between(["symmetric", "symmetric"], async {
        let (_relay, relay) = relay(Septa, "").await;
        let ((_listener, addr), mut dialer) = (listener("b", Septa, &relay, "").await, dialer("a", Septa, "").await);
        let start = Instant::now();
        assert_eq!(dialer.ask(&format!("settle {addr}")).await, "only-limited-relay");
        within(3, start);
    })
    .await;
}

#[tokio::test]
async fn a_channel_runs_through_the_change_of_path() {
    channel_through_the_change_of_path().await;
}

pub(super) async fn channel_through_the_change_of_path() {
    const COUNT: usize = 3000;
    // The late end keeps the circuit in use for a while.
    between(["late", "restricted"], async {
        let (_relay, relay) = relay(Septa, "unlimited").await;
        let ((mut listener, addr), mut dialer) = (listener("b", Septa, &relay, "").await, dialer("a", Septa, "").await);
        let (send, receive) = (format!("send {addr} {COUNT}"), format!("receive {COUNT}"));
        let (received, lost) = tokio::join!(listener.ask(&receive), dialer.ask(&send));
        println!("measured: {received} (messages, different ones, connections), {lost} lost");
        let numbers: Vec<usize> = format!("{received} {lost}").split(' ').map(|word| word.parse().unwrap()).collect();
        let [total, different, connections, lost] = numbers[..] else { panic!("{numbers:?}") };
        assert_eq!((total, different + lost, connections), (different, COUNT, 2));
        assert_eq!(dialer.ask(&format!("path {}", listener.id())).await, "direct");
    })
    .await;
}
