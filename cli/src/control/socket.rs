//! The file of the control socket, which belongs to one node at a time.

use std::{
    fs::{self, File, Permissions},
    io::{self, ErrorKind, Write},
    os::unix::{
        fs::{FileExt, FileTypeExt, OpenOptionsExt, PermissionsExt},
        net::SocketAddr,
    },
    path::{Path, PathBuf},
};

use tokio::net::{UnixListener, UnixSocket, UnixStream};

use crate::failure::Failure;

/// Maximum number of clients that wait in the kernel to be served.
const BACKLOG: u32 = 1024;

/// A listening socket to which only this user can connect. Dropping it removes its file.
pub(crate) struct Socket {
    pub(super) listener: UnixListener,
    path: PathBuf,
    /// Without the lock, two nodes that start together could each remove the other's socket as stale.
    lock: File,
}

impl Socket {
    /// Returns `path` if a socket can be there. Changes nothing.
    pub(crate) fn check(path: &Path) -> Result<PathBuf, Failure> {
        let (why, hint) = if SocketAddr::from_pathname(path).is_err() {
            ("is too long for a socket", "choose a path of at most 100 bytes")
        } else if fs::symlink_metadata(path).is_ok_and(|found| !found.file_type().is_socket()) {
            ("exists and is not a socket", "choose another path")
        } else if path.parent().is_some_and(|folder| !Path::new(".").join(folder).is_dir()) {
            ("is in a folder that does not exist", "create the folder")
        } else {
            return Ok(path.to_owned());
        };
        Err(Failure::new(format_args!("{} {why}", path.display()), hint))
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
        match Self::try_bind(&Self::check(path)?).await {
            Ok(socket) => Ok(Some(socket)),
            Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(None),
            Err(error) => Err(Failure::new(
                format_args!("cannot create the socket {}: {error}", path.display()),
                "check that this user can write to its folder",
            )),
        }
    }

    /// Returns the port that the last node with this socket has [noted](Self::note_port) in the lock file.
    pub(crate) fn last_port(&self) -> Option<u16> {
        let mut line = [0; "port 65535\n".len() + 1];
        let len = self.lock.read_at(&mut line, 0).ok()?;
        str::from_utf8(&line[..len]).ok()?.strip_prefix("port ")?.strip_suffix('\n')?.parse().ok()
    }

    /// Notes a port for the next node. A file with other content stays as it is.
    pub(crate) fn note_port(&self, port: u16) -> io::Result<()> {
        if self.last_port().is_some() || self.lock.metadata()?.len() == 0 {
            self.lock.set_len(0)?;
            (&self.lock).write_all(format!("port {port}\n").as_bytes())?;
        }
        Ok(())
    }

    async fn try_bind(path: &Path) -> io::Result<Self> {
        let lock = lock(path)?;
        if fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket())
            && UnixStream::connect(path).await.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        {
            fs::remove_file(path)?;
        }
        let socket = UnixSocket::new_stream()?;
        socket.bind(path)?;
        // No client can connect before `listen`, so the umask never matters.
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
        Ok(Self { listener: socket.listen(BACKLOG)?, path: path.to_owned(), lock })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // If this fails, the next node removes it.
        let _ = fs::remove_file(&self.path);
    }
}

fn lock(socket: &Path) -> io::Result<File> {
    let mut path = socket.as_os_str().to_owned();
    path.push(".lock");
    let file = File::options().read(true).append(true).create(true).mode(0o600).open(path)?;
    match fs4::FileExt::try_lock(&file) {
        Ok(()) => Ok(file),
        Err(fs4::TryLockError::WouldBlock) => Err(ErrorKind::AddrInUse.into()),
        Err(fs4::TryLockError::Error(error)) => Err(error),
    }
}
