//! Events as the classes of `septa.events`.

use pyo3::{
    prelude::*,
    sync::PyOnceLock,
    types::{PyBytes, PyType},
};
use septa_capi::{Event, InfoField, Output};

use crate::errors::exception;

/// Converts the report of a loss.
pub(crate) fn convert_report(py: Python<'_>, report: Output) -> PyResult<Bound<'_, PyAny>> {
    convert(py, report, None, |_, _| Ok(Vec::new()))
}

/// Converts an event. `data` is that of an event that sends, and `info` lists a field of the peer on a socket.
pub(crate) fn convert<'py>(
    py: Python<'py>,
    output: Output,
    data: Option<Bound<'py, PyBytes>>,
    info: impl Fn(u64, InfoField) -> PyResult<Vec<String>>,
) -> PyResult<Bound<'py, PyAny>> {
    macro_rules! new {
        ($class:ident $(, $field:expr)*) => {{
            static CLASS: PyOnceLock<Py<PyType>> = PyOnceLock::new();
            CLASS.import(py, "septa.events", stringify!($class))?.call1(($($field,)*))
        }};
    }
    let event = match output {
        Output::Event(event) => event,
        Output::Multicast { interface, .. } => return new!(Multicast, interface, data),
        Output::Receivable { handle, .. } => return new!(Receivable, handle),
        Output::Sendable { handle, peer, .. } => return new!(Sendable, handle, peer.map(|peer| peer.to_string())),
        Output::Dropped { handle, peer, error, .. } => {
            let peer = peer.map(|peer| peer.to_string());
            let messages = error.messages().unwrap_or(0);
            return new!(Dropped, handle, peer, error.to_string(), messages, error.is_queued(), error.protocol());
        }
        Output::Cancelled { request, .. } => return new!(Cancelled, request),
        Output::SendUdp { socket, to, .. } => return new!(SendUdp, socket, to.ip().to_string(), to.port(), data),
        Output::Reserved => return new!(Reserved),
        Output::Failing { part, cause } => return new!(Failing, part, cause),
        Output::Recovered { part } => return new!(Recovered, part),
        _ => return new!(Event),
    };
    match event {
        Event::Connect { socket, address } => new!(Connect, socket, address.ip().to_string(), address.port()),
        Event::Resolve { lookup, name } => new!(Resolve, lookup, name),
        Event::Send { socket, .. } => new!(Send, socket, data),
        Event::Shutdown { socket, .. } => new!(Shutdown, socket),
        Event::Close { socket, .. } => new!(Close, socket),
        Event::Stopped => new!(Stopped),
        Event::Opened { socket, peer, remote, is_dialer } => {
            new!(Opened, socket, peer.to_string(), remote.to_string(), is_dialer)
        }
        Event::Closed { socket, peer, was_open, reason } => {
            new!(Closed, socket, peer.map(|peer| peer.to_string()), was_open, reason)
        }
        Event::DialFailed { peer, will_retry, error } => {
            new!(DialFailed, peer.to_string(), will_retry, error.to_string())
        }
        Event::PeerDenied { peer, error } => new!(Denied, peer.map(|peer| peer.to_string()), error.to_string()),
        Event::Identified { socket, peer, agent } => new!(
            Identified,
            socket,
            peer.to_string(),
            agent,
            info(socket, InfoField::ProtocolVersion)?.concat(),
            info(socket, InfoField::ObservedAddress)?.concat(),
            info(socket, InfoField::ListenAddress)?,
            info(socket, InfoField::Protocol)?
        ),
        Event::OpenUnblocked { peer, .. } => new!(OpenUnblocked, peer.to_string()),
        Event::Pong { peer, outcome: Ok(time), .. } => new!(Pong, peer.to_string(), time.as_secs_f64()),
        Event::Pong { peer, outcome: Err(error), .. } => new!(PingFailed, peer.to_string(), exception(error)),
        Event::Accepted { stream, peer, protocol, .. } => new!(Accepted, stream, peer.to_string(), protocol.as_str()),
        Event::Negotiated { stream, .. } => new!(Negotiated, stream),
        Event::StreamRefused { stream, error, .. } => new!(Refused, stream, exception(error)),
        Event::Readable { stream, .. } => new!(Readable, stream),
        Event::Writable { stream, .. } => new!(Writable, stream),
    }
}
