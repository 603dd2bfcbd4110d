//! Applies the chosen congestion control to TCP sockets.

use std::sync::Once;

use septa_core::{connection::Congestion, log};

use crate::runtime::Socket;

/// Sets the algorithm of a connected socket. A refusal is logged once for each `warning`, and is no failure.
///
/// Before the socket has connected, Linux would replace the algorithm with that of the route.
pub(crate) fn apply(congestion: Option<Congestion>, socket: &mut Socket, warning: &Once) {
    if let Some(congestion) = congestion
        && let Err(cause) = socket.writer.set_congestion(congestion)
    {
        warning.call_once(|| {
            log!(WARN, "TCP keeps the system's congestion control", cause = cause);
        });
    }
}
