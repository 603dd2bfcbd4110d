//! The socket option `TCP_CONGESTION`.

use std::io;

use septa_core::connection::Congestion;
use socket2::SockRef;

/// Chooses the congestion control of a TCP socket. Call it once the socket is connected.
///
/// # Errors
/// The system has refused, and the socket keeps its algorithm. The text names the remedy.
pub fn set_congestion(socket: SockRef<'_>, congestion: Congestion) -> io::Result<()> {
    let name = congestion.name();
    set_option(&socket, name).map_err(|error| io::Error::new(error.kind(), explain(name, &error)))
}

#[cfg(any(target_os = "linux", target_os = "freebsd"))]
fn set_option(socket: &SockRef<'_>, name: &str) -> io::Result<()> {
    // A route that locks its algorithm refuses even that one.
    let is_in_use = |current: Vec<u8>| current.split(|byte| *byte == 0).next() == Some(name.as_bytes());
    match socket.set_tcp_congestion(name.as_bytes()) {
        Err(_) if socket.tcp_congestion().is_ok_and(is_in_use) => Ok(()),
        outcome => outcome,
    }
}

#[cfg(not(any(target_os = "linux", target_os = "freebsd")))]
fn set_option(_: &SockRef<'_>, _: &str) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

fn explain(name: &str, error: &io::Error) -> String {
    let allow = format!("add {name} to the sysctl net.ipv4.tcp_allowed_congestion_control");
    match error.kind() {
        io::ErrorKind::NotFound if cfg!(target_os = "linux") => {
            format!("the kernel has not loaded {name}; use QUIC, or as root run `modprobe tcp_{name}` and {allow}")
        }
        io::ErrorKind::PermissionDenied if cfg!(target_os = "linux") => format!(
            "the kernel does not permit {name}; use QUIC, or as root {allow} and remove any `congctl lock` from the route"
        ),
        _ => format!("this system cannot set {name} on a socket ({error}); use QUIC"),
    }
}
