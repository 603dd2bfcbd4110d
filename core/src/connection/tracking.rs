//! What the owner of a stream declares about its data.

/// How a connection treats the loss of a stream's data. The stream's owner declares it, and no protocol's name does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub enum Tracking {
    /// A close waits for the next writes, and their loss is reported. Every stream begins with this.
    Reported,
    /// The owner recovers by itself if the next writes are lost.
    BestEffort,
    /// Like `BestEffort`, but for the rest of the stream's life a close waits briefly for all output.
    Gossip,
    /// The owner handles every loss in both directions, for the rest of the stream's life. It also continues on another
    /// connection.
    Untracked,
}
