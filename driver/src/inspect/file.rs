//! The file of a socket, which belongs to one node at a time.

use std::{
    fs::{self, File, Permissions, TryLockError},
    io::{self, ErrorKind},
    os::unix::{
        fs::{FileTypeExt, OpenOptionsExt, PermissionsExt},
        net::{SocketAddr, UnixListener},
    },
    path::{Path, PathBuf},
};

use socket2::{Domain, SockAddr, Socket, Type};

/// Maximum number of clients that wait in the kernel to be served.
const BACKLOG: i32 = 1024;

/// The right to a socket's path. Dropping it removes the socket's file.
#[derive(Debug)]
pub struct Claim {
    path: PathBuf,
    /// Without the lock, two nodes that start together could each remove the other's socket as stale.
    pub lock: File,
}

impl Drop for Claim {
    fn drop(&mut self) {
        // If this fails, the next node removes it.
        let _ = fs::remove_file(&self.path);
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{cause}; {hint}")]
struct Unusable {
    cause: String,
    hint: &'static str,
}

/// Returns what to try after an error of [`check`] or [`claim`].
pub fn hint(error: &io::Error) -> Option<String> {
    Some(error.get_ref()?.downcast_ref::<Unusable>()?.hint.to_owned())
}

/// Fails if no socket can be at `path`. Changes nothing.
pub fn check(path: &Path) -> io::Result<()> {
    let (why, hint) = if SocketAddr::from_pathname(path).is_err() {
        ("is too long for a socket", "choose a path of at most 100 bytes")
    } else if fs::symlink_metadata(path).is_ok_and(|found| !found.file_type().is_socket()) {
        ("exists and is not a socket", "choose another path")
    } else if path.parent().is_some_and(|folder| !Path::new(".").join(folder).is_dir()) {
        ("is in a folder that does not exist", "create the folder")
    } else {
        return Ok(());
    };
    Err(io::Error::new(ErrorKind::InvalidInput, Unusable { cause: format!("{} {why}", path.display()), hint }))
}

/// Listens at `path` without blocking, for this user only. Replaces the socket of a killed node, and nothing else.
pub fn claim(path: &Path) -> io::Result<(UnixListener, Claim)> {
    check(path)?;
    bind(path).map_err(|error| {
        let path = path.display();
        let (cause, hint) = match error.kind() {
            ErrorKind::AddrInUse => {
                (format!("a running program uses the socket {path}"), "stop it, or choose another path")
            }
            _ => (format!("cannot create the socket {path}: {error}"), "check that this user can write to its folder"),
        };
        io::Error::new(error.kind(), Unusable { cause, hint })
    })
}

fn bind(path: &Path) -> io::Result<(UnixListener, Claim)> {
    let lock = lock(path)?;
    let address = SockAddr::unix(path)?;
    if fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket())
        && socket()?.connect(&address).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
    {
        fs::remove_file(path)?;
    }

    let socket = socket()?;
    socket.bind(&address)?;

    // The process can change its working directory before the claim is dropped.
    let claim = Claim { path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()), lock };
    // No client can connect before `listen`, so the umask never matters.
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    socket.listen(BACKLOG)?;
    Ok((socket.into(), claim))
}

fn socket() -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true).map(|()| socket)
}

fn lock(socket: &Path) -> io::Result<File> {
    let mut path = socket.as_os_str().to_owned();
    path.push(".lock");
    let file = File::options().read(true).append(true).create(true).mode(0o600).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(ErrorKind::AddrInUse.into()),
        Err(TryLockError::Error(error)) => Err(error),
    }
}
