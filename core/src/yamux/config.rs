//! The limits of a session.

use core::time::Duration;

use super::MemoryPool;
use crate::{InvalidConfig, buf::BLOCK_LEN, validation::Checker};

/// Credit that every stream starts with in each direction, in bytes (yamux spec, flow control).
///
/// The protocol grants it before any frame is sent and gives no way to refuse. A session must therefore be able to
/// hold this much for every stream it allows.
pub const INITIAL_WINDOW: u32 = 256 * 1024;

/// The limits of a [`Session`](super::Session). Check with [`validate`](Config::validate).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Maximum number of live streams in both directions. Includes streams that are not accepted yet and those the
    /// application still holds, unless they were reset. Stops a peer that opens a flood of streams, each of which can fill a
    /// window. At the limit, an inbound stream is reset with code 0x1002 and `open` returns `Blocked`.
    /// Over QUIC, each end can open this many, and a peer at the limit waits. Default: 256.
    pub max_streams: usize,
    /// Maximum number of inbound streams that wait for `accept`. Stops a peer that opens streams faster than the
    /// application accepts them: further ones are reset with code 0x1002. Default: 256.
    pub accept_backlog: usize,
    /// Maximum number of outbound streams that the remote has not acknowledged. At the limit, `open` returns
    /// `Blocked`. Peers reset streams beyond their own backlog of 256, so a higher value gets streams reset.
    /// Default: 256.
    pub ack_backlog: usize,
    /// Maximum number of bytes written and not yet framed, per stream. Bounds what the session holds for a stream
    /// whose remote grants no credit or does not read. It is lower while the node's send queues are full; see
    /// [`MemoryLimits::hard_cap`](super::MemoryLimits::hard_cap). Default: 256 KiB.
    pub send_quota: usize,
    /// Longest body of an outgoing data frame, in bytes. Peers close the connection at more than 1 MiB.
    /// Default: 16 KiB.
    pub max_frame_body: usize,
    /// Maximum number of unsent answers to pings. Stops a peer that pings without reading the answers: beyond the
    /// limit the session fails with `PingFlood`. Default: 8.
    pub max_pending_pongs: usize,
    /// Maximum number of unsent resets with which the remote can still open a stream. Stops a peer that opens streams
    /// only to have them refused or reset, and does not read the resets: beyond the limit the session fails with
    /// `RapidReset`. The queue of resets therefore holds at most this many, plus one for each live stream.
    /// Default: 1024.
    pub max_pending_resets: usize,
    /// Maximum number of inbound streams that the remote resets before they are accepted, per
    /// [`FLOOD_INTERVAL`](super::FLOOD_INTERVAL). Stops a peer that opens and resets streams in a loop, which leaves
    /// no state but costs processor time: beyond the limit the session fails with `RapidReset`. Default: 1024.
    pub max_unaccepted_resets: u32,
    /// Maximum number of successive frames without progress, per [`FLOOD_INTERVAL`](super::FLOOD_INTERVAL). A frame
    /// makes progress if it has a body or opens a stream that is not refused; sending data restarts the count, too.
    /// Stops an endless sequence of empty data frames, window updates, pings and refused streams: beyond the limit the
    /// session fails with `EmptyFrameFlood`. Default: 16384.
    pub max_empty_frames: u32,
    /// Longest receive window of a stream, in bytes. Windows start at [`INITIAL_WINDOW`]. A window doubles when the
    /// application reads half of it in less than two round trips, because it may then be what limits the stream. 32 MiB
    /// fill a link of 1 Gbit/s with a round trip of 200 ms. A remote that delays its pongs to get a larger window gains
    /// no more than this.
    ///
    /// A window does not shrink before its stream ends. Default: 32 MiB.
    pub max_window: u32,
    /// How long a [finished](super::Session::finish) and released stream can make no progress before it is reset. It
    /// applies twice: first until the remote is asked whether it has received everything, then again once it has. Stops
    /// peers that have closed their reader, and so grant no credit and send no reset, from filling the connection with
    /// such streams. A lower value frees their places sooner, but cuts off data that a slow application at the other
    /// end has not read yet. In a connection, data of the application that waits for credit gets 15 more of these
    /// timeouts, and its loss is reported.
    ///
    /// That longer wait ends early if the remote needs the place of its stream for a new one. Default: 8 s.
    pub linger_timeout: Duration,
    /// When to ping the remote. With `None`, a silent remote is not detected and windows do not grow.
    /// Default: [`KeepAlive::default`].
    pub keep_alive: Option<KeepAlive>,
    /// Maximum number of drained blocks of 16 KiB that the session keeps for reuse, besides one block of 256 bytes.
    /// Bounds what a session holds after it was busy. They are freed at the next keep-alive tick at which no stream
    /// has data to send; a driver can take them sooner. They hold no received data, so neither
    /// [`memory_budget`](Self::memory_budget) nor the pool counts them. Default: 64.
    pub spare_blocks: usize,
    /// Maximum number of bytes that the remote can make the session hold in receive blocks. Enforced by the credit
    /// that the session grants: `max_streams` x [`INITIAL_WINDOW`] must fit, and the windows of all streams together
    /// grow by no more than the rest. Default: 128 MiB.
    pub memory_budget: usize,
    /// Memory that the sessions of a node share: it lends to growing windows, and caps unread and unsent data. Sessions
    /// whose configs are clones of one config share its pool. Each default config has a new pool, with the default
    /// [`MemoryLimits`](super::MemoryLimits). Default: [`MemoryPool::default`].
    pub memory: MemoryPool,
}

/// When a session pings the remote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeepAlive {
    /// Time from one ping to the next. Default: 15 s.
    pub interval: Duration,
    /// How long the remote can stay silent after a ping before the session fails. Any received data restarts it.
    /// Default: 20 s.
    pub timeout: Duration,
}

impl Default for KeepAlive {
    fn default() -> Self {
        Self { interval: Duration::from_secs(15), timeout: Duration::from_secs(20) }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_streams: 256,
            accept_backlog: 256,
            ack_backlog: 256,
            send_quota: 256 * 1024,
            max_frame_body: 16 * 1024,
            max_pending_pongs: 8,
            max_pending_resets: 1024,
            max_unaccepted_resets: 1024,
            max_empty_frames: 16 * 1024,
            max_window: 32 * 1024 * 1024,
            linger_timeout: Duration::from_secs(8),
            keep_alive: Some(KeepAlive::default()),
            spare_blocks: 64,
            memory_budget: 128 * 1024 * 1024,
            memory: MemoryPool::default(),
        }
    }
}

impl Config {
    /// Checks the limits against each other and reports every error.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let limits = [
            ("max_streams", self.max_streams),
            ("accept_backlog", self.accept_backlog),
            ("ack_backlog", self.ack_backlog),
            ("send_quota", self.send_quota),
            ("max_frame_body", self.max_frame_body),
            ("max_pending_pongs", self.max_pending_pongs),
            ("max_pending_resets", self.max_pending_resets),
        ];
        let flood_limits =
            [("max_unaccepted_resets", self.max_unaccepted_resets), ("max_empty_frames", self.max_empty_frames)];
        let keep_alive = self.keep_alive.map_or(Duration::MAX, |pings| pings.interval.min(pings.timeout));
        let mut check = Checker::default();
        check.nonzero(limits);
        check.nonzero(flood_limits);
        check.nonzero([("linger_timeout", self.linger_timeout), ("keep_alive", keep_alive)]);
        check.require(self.max_frame_body <= MAX_FRAME_BODY, "max_frame_body must not exceed 1 MiB");
        check.require(self.max_window >= INITIAL_WINDOW, "max_window must be at least 256 KiB");
        let initial_windows_fit = self.guaranteed() <= self.memory_budget;
        check.require(
            initial_windows_fit,
            "max_streams times the initial window of 256 KiB exceeds memory_budget; raise the budget too",
        );
        if initial_windows_fit {
            check.require(window_extra(self.max_window) <= self.max_tuned_extra(), "memory_budget has no room for max_window in addition to max_streams times 256 KiB; raise the budget too");
        }
        let pool = self.memory.limits();
        check.require(pool.hard_cap >= MIN_HARD_CAP, "the hard cap of the memory pool must be at least 272 KiB");
        check.require(pool.window_loans <= pool.hard_cap, "the memory pool lends more to windows than its hard cap");
        check.finish()
    }

    /// Returns these settings with room for further streams. The hard cap of the pool still bounds their memory.
    pub(crate) fn with_more_streams(&self, streams: usize) -> Self {
        Self {
            max_streams: self.max_streams.saturating_add(streams),
            memory_budget: self.memory_budget.saturating_add(streams.saturating_mul(INITIAL_WINDOW as usize)),
            ..self.clone()
        }
    }

    /// Bytes by which the windows of all streams together can grow.
    pub(crate) fn max_tuned_extra(&self) -> usize {
        self.memory_budget.saturating_sub(self.guaranteed())
    }

    /// Bytes that the initial windows of all streams grant.
    fn guaranteed(&self) -> usize {
        self.max_streams.saturating_mul(INITIAL_WINDOW as usize)
    }
}

fn window_extra(window: u32) -> usize {
    usize::try_from(window.saturating_sub(INITIAL_WINDOW)).unwrap_or(usize::MAX)
}

/// rust-yamux refuses longer bodies.
const MAX_FRAME_BODY: usize = 1024 * 1024;

/// The pool always keeps one block free beyond what is occupied.
const MIN_HARD_CAP: usize = INITIAL_WINDOW as usize + BLOCK_LEN;
