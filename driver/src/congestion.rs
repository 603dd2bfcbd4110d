//! Applies the chosen congestion control to TCP sockets.

use std::sync::atomic::{AtomicBool, Ordering};

use septa_core::{
    connection::Congestion,
    log,
    node::{Component, Event},
};

use crate::runtime::SocketWriter;

/// Sets the algorithm of a connected socket. Logs the first refusal, and returns its event. The socket stays usable.
///
/// Before the socket has connected, Linux would replace the algorithm with that of the route.
pub(crate) fn apply(
    congestion: Option<Congestion>,
    writer: &mut dyn SocketWriter,
    was_refused: &AtomicBool,
) -> Option<Event> {
    let cause = writer.set_congestion(congestion?).err()?;
    if was_refused.swap(true, Ordering::Relaxed) {
        return None;
    }

    log!(WARN, "TCP keeps the system's congestion control", cause = cause);
    Some(Event::Failing { component: Component::Congestion, cause: cause.to_string() })
}
