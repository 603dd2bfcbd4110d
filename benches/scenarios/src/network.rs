//! The interface that each variant implements.

use std::{io, sync::Arc};

use futures_util::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use crate::{
    messages::Messages,
    scenario::Scenario,
    server::{Server, read_to_end},
};

/// A fatal error of a node, with a human-readable message.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The environment variable that names the IP of a process at one end of a line.
pub const IP_VARIABLE: &str = "SEPTA_RACE_IP";

/// Returns the IP to which this process binds its sockets.
pub fn local_ip() -> String {
    std::env::var(IP_VARIABLE).unwrap_or_else(|_| "127.0.0.1".to_owned())
}

/// One node of a variant: it listens or dials.
///
/// Its methods are called on tokio workers. Reads and writes use the `futures-io` traits, which both Septa and
/// rust-libp2p implement. Plain TCP uses an adapter.
pub trait Network: Send + Sync + Sized + 'static {
    /// An open connection, secured and multiplexed if the variant supports it.
    type Connection: Send + Sync + 'static;
    /// A stream of bytes on a connection.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;
    /// A flow of messages. Variants that only carry bytes use [`StreamMessages`](crate::StreamMessages).
    type Messages: Messages;

    /// Whether a connection can have more than one stream.
    const MULTIPLEXES: bool = true;

    /// Creates a node on the current tokio runtime.
    ///
    /// # Errors
    /// The node cannot be created.
    fn new() -> Result<Self, Failure>;

    /// Creates a node for `scenario`. Variants whose settings depend on the workload override this.
    ///
    /// # Errors
    /// The node cannot be created.
    fn for_scenario(_scenario: Scenario) -> Result<Self, Failure> {
        Self::new()
    }

    /// Listens on a free port of [`local_ip`] and returns the address for [`dial`](Self::dial).
    ///
    /// Each accepted connection is registered with [`Server::connection`]. Each of its streams is passed to
    /// [`Server::serve`] in a separate task.
    fn listen(&self, server: Arc<Server>) -> impl Future<Output = Result<String, Failure>> + Send;

    /// Connects and waits until streams can be opened.
    fn dial(&self, address: &str) -> impl Future<Output = Result<Self::Connection, Failure>> + Send;

    /// Opens a stream, waiting only if the variant requires it.
    fn open(connection: &Self::Connection) -> impl Future<Output = Result<Self::Stream, Failure>> + Send;

    /// Writes a whole message and ensures that it is transmitted.
    fn send(stream: &mut Self::Stream, message: &[u8]) -> impl Future<Output = io::Result<()>> + Send {
        async {
            stream.write_all(message).await?;
            stream.flush().await
        }
    }

    /// Opens a flow of messages to the node that listens at `address`.
    fn messages(&self, address: &str) -> impl Future<Output = Result<Self::Messages, Failure>> + Send;

    /// Reads messages of `len` bytes to the end of a stream and counts them.
    fn count_messages(stream: &mut Self::Stream, len: usize) -> impl Future<Output = io::Result<u64>> + Send {
        async move { Ok(read_to_end(stream, |_| {}).await? / len as u64) }
    }

    /// Closes the connection gracefully and waits until it has closed.
    fn close(connection: Self::Connection) -> impl Future<Output = Result<(), Failure>> + Send;
}
