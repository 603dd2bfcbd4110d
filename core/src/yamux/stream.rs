//! One stream: its state, its queues and its credit.

use core::{fmt, num::NonZeroU32};

use super::{
    Account, OutputState, Priority, Purpose,
    flow::{ReceiveWindow, SendWindow},
    keep_alive::PingId,
};
use crate::buf::{ChunkQueue, Pinned, SendQueue, SpareBlocks};

/// Identifies a stream within its session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(NonZeroU32);

impl StreamId {
    /// The highest id. An empty window update for it is a sign of life.
    pub(super) const LAST: Self = Self(NonZeroU32::MAX);

    pub(crate) fn new(id: u32) -> Option<Self> {
        NonZeroU32::new(id).map(Self)
    }

    /// Returns the number on the wire.
    pub const fn get(self) -> u32 {
        self.0.get()
    }

    /// Whether the connection's dialer opened the stream, which makes its id odd.
    pub const fn is_dialer_initiated(self) -> bool {
        self.get() & 1 == 1
    }
}

impl fmt::Debug for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Traffic counters of a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StreamStats {
    /// Body bytes framed.
    pub bytes_sent: u64,
    /// Body bytes received.
    pub bytes_received: u64,
    /// Data frames framed.
    pub frames_sent: u64,
    /// Data frames received.
    pub frames_received: u64,
}

/// Progress of a stream's SYN and ACK.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Opening {
    /// Opened here, and nothing sent: the remote does not know it. SYN rides on the first frame.
    Unsent,
    /// Our SYN was sent and the remote has not answered.
    SynSent,
    /// Opened by the remote and not accepted yet.
    Unaccepted,
    /// Accepted: ACK rides on the next frame, exactly once.
    AckDue,
    Established,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SendHalf {
    Open,
    /// The application finished; queued bytes and the FIN are still to be framed.
    Finishing,
    /// The FIN was framed.
    Finished,
    /// The application reset the stream while output was corked. That output is framed first, then the reset.
    Aborting,
    /// The remote reset the stream.
    Reset(u32),
    /// We reset the stream because receive memory was short.
    Shed,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RecvHalf {
    Open,
    /// The remote's FIN arrived.
    Finished,
    /// The remote reset the stream before its FIN.
    Reset(u32),
    /// We reset the stream because receive memory was short, and dropped what was unread.
    Shed,
}

#[derive(Debug)]
pub(super) struct Stream {
    pub(super) opening: Opening,
    pub(super) send_half: SendHalf,
    pub(super) recv_half: RecvHalf,
    pub(super) send: SendQueue,
    pub(super) pinned: Pinned,
    pub(super) recv: ChunkQueue,
    pub(super) send_window: SendWindow,
    pub(super) recv_window: ReceiveWindow,
    /// The application does not read any more: input is dropped and its credit returned.
    pub(super) stopped: bool,
    /// The application's handle is gone; the entry lives until its last frame is framed.
    pub(super) released: bool,
    /// Whether input that is discarded has to be reported.
    pub(super) is_input_watched: bool,
    /// Whether it counts against the limit of streams.
    pub(super) has_place: bool,
    /// Whether the application has got it, so that a reset frees its place.
    pub(super) is_handed_out: bool,
    /// Reset with this code once our FIN is framed, unless the remote has finished by then, or once the corked output
    /// is framed.
    pub(super) reset_after_fin: Option<u32>,
    /// A window update is to be sent.
    pub(super) update_due: bool,
    /// Queued output waits for the next write, so that both share a frame.
    pub(super) corked: bool,
    /// The next change of the condition emits an event.
    pub(super) read_armed: bool,
    pub(super) write_armed: bool,
    /// Whether a reset emits `Writable`, although no write is blocked.
    pub(super) reset_armed: bool,
    /// Whether a ping follows as soon as all its output is framed.
    pub(super) wants_ping: bool,
    /// Whether the writer was woken and has not written since.
    pub(super) was_woken: bool,
    /// Events that wait to be polled.
    pub(super) readable: bool,
    pub(super) writable: bool,
    pub(super) rings: RingFlags,
    pub(super) priority: Priority,
    /// Bytes that the stream can still send in its turn; 0 while it waits for one.
    pub(super) deficit: u32,
    pub(super) purpose: Purpose,
    /// The first ping after its last data frame.
    pub(super) confirming_ping: PingId,
    /// The first ping after its FIN.
    pub(super) ping_after_fin: PingId,
    pub(super) output_state: OutputState,
    pub(super) stats: StreamStats,
}

/// The rings that hold the stream, one bit each.
#[derive(Debug, Default)]
pub(super) struct RingFlags(u8);

/// Names a ring.
#[derive(Clone, Copy, Debug)]
pub(super) enum RingName {
    Accept = 1,
    Events = 2,
    Control = 4,
    Ready = 8,
}

impl RingFlags {
    pub(super) fn has(&self, ring: RingName) -> bool {
        self.0 & ring as u8 != 0
    }

    /// False if the flag was set already.
    pub(super) fn set(&mut self, ring: RingName) -> bool {
        let was_set = self.has(ring);
        self.0 |= ring as u8;
        !was_set
    }

    /// True if the flag was set.
    pub(super) fn take(&mut self, ring: RingName) -> bool {
        let was_set = self.has(ring);
        self.0 &= !(ring as u8);
        was_set
    }
}

impl Stream {
    pub(super) fn new(opening: Opening, send_window: SendWindow, recv_window: ReceiveWindow) -> Self {
        Self {
            opening,
            send_half: SendHalf::Open,
            recv_half: RecvHalf::Open,
            send: SendQueue::default(),
            pinned: Pinned::default(),
            recv: ChunkQueue::default(),
            send_window,
            recv_window,
            stopped: false,
            released: false,
            is_input_watched: false,
            has_place: true,
            is_handed_out: false,
            reset_after_fin: None,
            update_due: false,
            corked: false,
            read_armed: true,
            write_armed: false,
            reset_armed: false,
            wants_ping: false,
            was_woken: false,
            readable: false,
            writable: false,
            rings: RingFlags::default(),
            priority: Priority::default(),
            deficit: 0,
            purpose: Purpose::Untracked,
            confirming_ping: PingId::default(),
            ping_after_fin: PingId::default(),
            output_state: OutputState::default(),
            stats: StreamStats::default(),
        }
    }

    /// Whether this end opened the stream and the remote has not answered.
    pub(super) fn is_unacknowledged(&self) -> bool {
        matches!(self.opening, Opening::Unsent | Opening::SynSent)
    }

    /// Whether the application has the stream and has not released it.
    pub(super) fn is_held(&self) -> bool {
        self.opening != Opening::Unaccepted && !self.released
    }

    /// Whether the remote reset the stream, or the session did while the application holds it.
    pub(super) fn is_reset(&self) -> bool {
        matches!(self.send_half, SendHalf::Reset(_) | SendHalf::Shed)
    }

    /// Whether both ends have finished.
    pub(super) fn is_closed(&self) -> bool {
        self.send_half == SendHalf::Finished && self.recv_half == RecvHalf::Finished
    }

    /// Whether a read would return something other than `Blocked`.
    pub(super) fn is_readable(&self) -> bool {
        !self.recv.is_empty() || self.recv_half != RecvHalf::Open
    }

    /// Whether a data frame or a FIN can be framed now.
    pub(super) fn is_ready(&self) -> bool {
        !self.corked && (self.has_sendable_data() || (self.send_half == SendHalf::Finishing && self.send.is_empty()))
    }

    pub(super) fn has_sendable_data(&self) -> bool {
        !self.send.is_empty() && self.send_window.credit() > 0
    }

    /// Whether there are bytes to send, and credit for all of them.
    pub(super) fn can_send_all(&self) -> bool {
        let credit = usize::try_from(self.send_window.credit()).unwrap_or(usize::MAX);
        !self.send.is_empty() && self.send.len() <= credit
    }

    /// Whether the application can write `len` bytes that wait for nothing: no earlier data, no credit and no flag.
    pub(super) fn can_send(&self, len: usize) -> bool {
        let is_open = self.opening == Opening::Established && self.send_half == SendHalf::Open && !self.released;
        let credit = usize::try_from(self.send_window.credit()).unwrap_or(usize::MAX);
        is_open && self.send.is_empty() && !self.corked && len <= credit
    }

    /// Whether written bytes or a FIN are still to be framed.
    pub(super) fn is_unflushed(&self) -> bool {
        !self.send.is_empty() || self.send_half == SendHalf::Finishing
    }

    /// Whether all input has ended and was read, so that the window is no longer needed.
    pub(super) fn is_drained(&self) -> bool {
        self.recv_half != RecvHalf::Open && self.recv.is_empty()
    }

    /// Whether a frame other than data is to be sent.
    pub(super) fn has_control(&self) -> bool {
        self.update_due || (self.opening == Opening::AckDue && !self.corked)
    }

    /// Drops input that was received and returns its credit.
    pub(super) fn drop_received(&mut self, spares: &mut SpareBlocks) {
        self.recv.clear(spares);
        self.credit_consumed();
    }

    /// Bytes of memory that the queued output keeps alive.
    pub(super) fn send_memory(&self) -> usize {
        self.send.capacity().saturating_add(self.pinned.bytes())
    }

    /// Drops output that is not framed yet.
    pub(super) fn drop_unsent(&mut self, spares: &mut SpareBlocks, account: &mut Account) {
        account.recount_unsent(self.send_memory(), 0);
        self.pinned.release();
        self.send.clear(spares);
    }

    /// Turns bytes that left the receive queue into credit to return.
    pub(super) fn credit_consumed(&mut self) {
        let released = self.recv.take_released();
        self.consumed(released);
    }

    pub(super) fn consumed(&mut self, bytes: usize) {
        self.recv_window.consume(bytes);
        self.update_due |= self.recv_half == RecvHalf::Open && self.recv_window.update_due();
    }

    pub(super) fn memory_used(&self) -> usize {
        self.recv.capacity().saturating_add(self.send.capacity())
    }
}
