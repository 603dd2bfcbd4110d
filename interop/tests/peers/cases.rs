//! The cases. Each asks both ends of a connection, whoever has dialed.

use std::time::Duration;

use crate::{
    peer::{Peer, Program},
    wait::until,
};

/// Longer than the 10 s after which rust-libp2p closes a connection without streams, and js and py a ping stream.
const IDLE: Duration = Duration::from_secs(12);

const MIB: usize = 1 << 20;

/// Two peers, of which the first has dialed the second.
pub(crate) struct Pair {
    dialer: Peer,
    listener: Peer,
}

pub(crate) async fn septa_dials(program: Program, case: impl AsyncFn(&mut Pair)) {
    case(&mut Pair::new(Program::septa(), program).await).await;
}

pub(crate) async fn septa_listens(program: Program, case: impl AsyncFn(&mut Pair)) {
    case(&mut Pair::new(program, Program::septa()).await).await;
}

/// For a case that starts its own peers.
pub(crate) async fn alone(program: Program, case: impl AsyncFn(Program)) {
    case(program).await;
}

impl Pair {
    async fn new(dialer: Program, listener: Program) -> Self {
        let (dialer, listener) = tokio::join!(Peer::start(dialer, 1), Peer::start(listener, 2));
        Self::connect(dialer, listener).await
    }

    async fn connect(dialer: Peer, listener: Peer) -> Self {
        let mut pair = Self { dialer, listener };
        pair.dial().await;
        pair
    }

    async fn dial(&mut self) {
        self.dialer.ask(&format!("dial {}", self.listener.addr)).await;
    }

    /// Lets each end ask the other, one after the other, and returns their answers.
    async fn each(&mut self, command: impl Fn(&str) -> String) -> [String; 2] {
        let dialer = self.dialer.ask(&command(self.listener.id())).await;
        let listener = self.listener.ask(&command(self.dialer.id())).await;
        [dialer, listener]
    }

    /// Lets each end open `streams` streams at once, `rounds` times, send `length` bytes on each, end it, and read the
    /// answer to its end. All answers together must have `expected` bytes.
    async fn exchange(&mut self, protocol: &str, length: usize, streams: usize, rounds: usize, expected: usize) {
        let answers = self.each(|peer| format!("exchange {peer} {protocol} {length} {streams} {rounds}")).await;
        assert_eq!(answers, [expected.to_string(), expected.to_string()], "bytes that the dialer and the listener got");
    }
}

pub(crate) async fn each_learns_who_the_other_is(pair: &mut Pair) {
    until_identified(&mut pair.dialer, pair.listener.id()).await;
    until_identified(&mut pair.listener, pair.dialer.id()).await;
}

/// go-libp2p adds new protocols to its response in the background, so the first one after its start can lack them.
async fn until_identified(peer: &mut Peer, other: &str) {
    let protocols = ["/ipfs/ping/1.0.0", "/septa-interop/echo/1.0.0", "/septa-interop/unread/1.0.0"];
    let has_all = |words: &[&str]| protocols.iter().all(|protocol| words.iter().any(|word| word.contains(protocol)));
    until(peer, &format!("identify {other}"), &protocols.join(" "), has_all).await;
}

pub(crate) async fn echoes_of_nothing_to_a_mebibyte(pair: &mut Pair) {
    for length in [0, 1, 1000, MIB - 4] {
        pair.exchange("echo", length, 1, 1, length).await;
    }
}

pub(crate) async fn echoes_16_mebibytes(pair: &mut Pair) {
    pair.exchange("echo", 16 * MIB, 1, 1, 16 * MIB).await;
}

pub(crate) async fn the_dialer_closes_right_after_16_mebibytes(pair: &mut Pair) {
    send_and_close(&mut pair.dialer, &mut pair.listener).await;
}

pub(crate) async fn the_listener_closes_right_after_16_mebibytes(pair: &mut Pair) {
    // A dial can return before the listener knows of the connection.
    pair.dialer.ask(&format!("exchange {} echo 1 1 1", pair.listener.id())).await;
    send_and_close(&mut pair.listener, &mut pair.dialer).await;
}

async fn send_and_close(sender: &mut Peer, receiver: &mut Peer) {
    let command = format!("send-and-close {} {}", receiver.id(), 16 * MIB);
    let (_, received) = tokio::join!(sender.ask(&command), receiver.ask("sunk"));
    assert_eq!(received, (16 * MIB).to_string(), "from {sender:?} to {receiver:?}");
}

pub(crate) async fn loses_no_byte_of_1000_replies(pair: &mut Pair) {
    pair.exchange("reply", 1, 1, 1000, 1000 * 5000).await;
}

pub(crate) async fn loses_no_byte_of_300_half_closed_streams(pair: &mut Pair) {
    pair.exchange("whole", 1000, 1, 300, 300 * 1000).await;
}

pub(crate) async fn fifty_streams_at_once(pair: &mut Pair) {
    pair.exchange("echo", 10_000, 50, 1, 50 * 10_000).await;
}

pub(crate) async fn two_hundred_streams_at_once(pair: &mut Pair) {
    pair.exchange("echo", 10_000, 200, 1, 200 * 10_000).await;
}

pub(crate) async fn a_handler_may_read_to_the_end_first(pair: &mut Pair) {
    pair.exchange("whole", MIB, 1, 3, 3 * MIB).await;
}

/// The second request is longer than the credit of a stream, so that it never leaves whole.
pub(crate) async fn a_handler_may_close_without_reading(pair: &mut Pair) {
    for length in [1000, 300_000] {
        pair.exchange("unread", length, 1, 20, 0).await;
    }
    pair.exchange("echo", 1000, 1, 1, 1000).await;
}

mod go {
    use super::{Pair, Program};

    /// Chance decides how many of the streams have data after their FIN. The connection must survive any number.
    #[tokio::test]
    async fn closing_during_a_write_keeps_the_connection() {
        let mut pair = Pair::new(Program::Go, Program::septa()).await;
        pair.dialer.ask(&format!("interrupt {} 200", pair.listener.id())).await;
    }
}

pub(crate) async fn a_killed_listener_comes_back_on_its_port(pair: &mut Pair) {
    pair.exchange("echo", 1000, 1, 1, 1000).await;
    pair.listener.restart().await;
    // A busy dialer may take a moment to see that its connection has gone.
    tokio::time::sleep(Duration::from_secs(1)).await;
    pair.dial().await;
    pair.exchange("echo", 1000, 1, 1, 1000).await;
}

/// Septa has an Ed25519 key; the other end has one of each of its other types.
pub(crate) async fn every_key_type(program: Program) {
    for key_type in program.key_types() {
        let septa = Peer::start(Program::septa(), 1).await;
        let mut pair = Pair::connect(septa, Peer::start_with_key(program, key_type).await).await;
        pair.exchange("echo", 1000, 1, 1, 1000).await;
        let mut pair = Pair::connect(Peer::start_with_key(program, key_type).await, pair.dialer).await;
        pair.exchange("echo", 1000, 1, 1, 1000).await;
    }
}

pub(crate) async fn both_dial_at_once(program: Program) {
    let (mut septa, mut other) = tokio::join!(Peer::start(Program::septa(), 1), Peer::start(program, 2));
    let (to_other, to_septa) = (format!("dial {}", other.addr), format!("dial {}", septa.addr));
    tokio::join!(septa.ask(&to_other), other.ask(&to_septa));
    let mut pair = Pair { dialer: septa, listener: other };
    // While the surplus connection closes, and after that.
    for _ in 0..2 {
        pair.exchange("echo", 1000, 1, 20, 20 * 1000).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// `INTEROP_IDLE_SECONDS` makes it longer.
pub(crate) fn idle_time() -> Duration {
    let seconds = std::env::var("INTEROP_IDLE_SECONDS");
    seconds.map_or(IDLE, |seconds| Duration::from_secs(seconds.parse().expect("a number of seconds")))
}

/// Both directions at the same time, as most of it is waiting.
pub(crate) async fn pings_and_idle_time(program: Program) {
    let (septa, idle) = (Program::septa(), idle_time());
    tokio::join!(pings_and_idles(septa, program, idle), pings_and_idles(program, septa, idle));
}

async fn pings_and_idles(dialer: Program, listener: Program, idle: Duration) {
    let mut pair = Pair::new(dialer, listener).await;
    for pause in [0, 0, 3] {
        tokio::time::sleep(Duration::from_secs(pause)).await;
        pair.each(|peer| format!("ping {peer}")).await;
    }
    tokio::time::sleep(idle).await;
    // The connection may have been closed.
    pair.dial().await;
    for _ in 0..2 {
        pair.each(|peer| format!("ping {peer}")).await;
    }
    pair.exchange("echo", 1000, 1, 1, 1000).await;
}
