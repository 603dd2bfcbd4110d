//! A Unix socket on which `septa inspect`, `septa ban` and `septa unban` reach a node.
//!
//! See [`Node::serve_inspection`]. The protocol is internal: a connection carries one request and its response, each a
//! line of JSON. The hidden items are for the `septa` program, whose control socket answers the same requests.

mod answer;
#[cfg(unix)]
pub mod file;
mod report;
#[cfg(unix)]
mod server;

use std::{io, path::Path};

pub use answer::{Call, Refusal, answer};

use crate::Node;

/// A socket that is being served. Dropping it stops that and removes the socket's file.
#[derive(Debug)]
#[must_use = "the socket is closed when this is dropped"]
#[non_exhaustive]
pub struct InspectionSocket {
    #[cfg(unix)]
    _server: server::Server,
}

/// # The control socket
impl Node {
    /// Answers `septa inspect`, `septa ban` and `septa unban` on a Unix socket, until the result is dropped.
    ///
    /// Only this user and root can connect. The socket of a killed process is replaced, and `PATH.lock` stays. A thread
    /// of its own serves one client at a time, so this works on every runtime, even on one that is blocked. That thread
    /// holds a handle to the node.
    ///
    /// ```no_run
    /// # fn run(node: &septa_driver::Node) -> std::io::Result<()> {
    /// let _socket = node.serve_inspection("shop.sock")?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `AddrInUse` if a running program has the path, `InvalidInput` if no socket can be there, `Unsupported` on other
    /// systems than Unix, or the error of the operating system.
    #[cfg_attr(not(unix), expect(unused_variables))]
    pub fn serve_inspection(&self, path: impl AsRef<Path>) -> io::Result<InspectionSocket> {
        #[cfg(unix)]
        return Ok(InspectionSocket { _server: server::Server::start(self.clone(), path.as_ref())? });
        #[cfg(not(unix))]
        Err(io::Error::new(io::ErrorKind::Unsupported, "the inspection socket needs Unix; use Node::debug_snapshot"))
    }
}
