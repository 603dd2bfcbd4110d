//! The file of the control socket, which belongs to one node at a time.

use std::{
    io::{self, ErrorKind, Write},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use septa_driver::inspect::file::{self, Claim};
use tokio::net::UnixListener;

use crate::failure::Failure;

/// A listening socket to which only this user can connect. Dropping it removes its file.
pub(crate) struct Socket {
    claim: Claim,
    pub(super) listener: UnixListener,
}

impl Socket {
    /// Returns `path` if a socket can be there. Changes nothing.
    pub(crate) fn check(path: &Path) -> Result<PathBuf, Failure> {
        file::check(path).map(|()| path.to_owned()).map_err(failure)
    }

    /// Listens at `path`. Replaces the socket of a killed node, and nothing else.
    pub(crate) async fn bind(path: &Path) -> Result<Self, Failure> {
        Self::claim(path).await?.ok_or_else(|| {
            Failure::new(
                format_args!("a running program uses the socket {}", path.display()),
                "stop it, or give each node its own --socket",
            )
        })
    }

    /// Works like [`bind`](Self::bind), but returns `None` if a running program has the path.
    pub(crate) async fn claim(path: &Path) -> Result<Option<Self>, Failure> {
        match file::claim(path) {
            Ok((listener, claim)) => {
                Ok(Some(Self { claim, listener: UnixListener::from_std(listener).map_err(failure)? }))
            }
            Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(None),
            Err(error) => Err(failure(error)),
        }
    }

    /// Returns the port that the last node with this socket has [noted](Self::note_port) in the lock file.
    pub(crate) fn last_port(&self) -> Option<u16> {
        let mut line = [0; "port 65535\n".len() + 1];
        let len = self.claim.lock.read_at(&mut line, 0).ok()?;
        str::from_utf8(&line[..len]).ok()?.strip_prefix("port ")?.strip_suffix('\n')?.parse().ok()
    }

    /// Notes a port for the next node. A file with other content stays as it is.
    pub(crate) fn note_port(&self, port: u16) -> io::Result<()> {
        if self.last_port().is_some() || self.claim.lock.metadata()?.len() == 0 {
            self.claim.lock.set_len(0)?;
            (&self.claim.lock).write_all(format!("port {port}\n").as_bytes())?;
        }
        Ok(())
    }
}

fn failure(error: io::Error) -> Failure {
    Failure::explain(&error, file::hint(&error), "check the limits of this process")
}
