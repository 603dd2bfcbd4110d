//! What the owner of a stream declares about its data.

/// Who owns a stream, and who reports the loss of its data. The owner declares it, and no protocol's name does.
///
/// Each value but the first is that of a machine or a service. Those handle resets and unread input by themselves, and
/// a shutdown does not wait for the end of their streams.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tracking {
    /// The stream is the application's, and each loss is reported. Every stream begins with this.
    Application,
    /// A close waits for the next writes, and their loss is reported.
    Reported,
    /// Like `Reported`, but as if the stream were finished after each write. It also covers the earlier output.
    Responses,
    /// The owner recovers by itself if the next writes are lost.
    BestEffort,
    /// Like `BestEffort`, but only once the earlier responses have left the queue.
    Refusals,
    /// Like `BestEffort`, but for the rest of the stream's life a close waits briefly for all output.
    Gossip,
    /// Like `Gossip`, but all output that a close cuts off is reported. Output that the peer's close overtakes is not.
    Forwards,
    /// The owner handles every loss in both directions. It also continues on another connection.
    Untracked,
    /// Like `Untracked`, for a half of a circuit that this node relays.
    ///
    /// A replaced connection waits for it as for a call, and a graceful shutdown reports that it cuts it.
    Relayed,
}
