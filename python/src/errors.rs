//! Errors as the exceptions of `septa.errors` and of Python itself.

use pyo3::{
    exceptions::{PyOSError, PyRuntimeError, PyValueError},
    import_exception,
    prelude::*,
    types::PyFrozenSet,
};
use septa_capi::{ErrorKind, Result};
use septa_core::ProtocolId;

import_exception!(septa.errors, ClosedError);
import_exception!(septa.errors, ConnectionLostError);
import_exception!(septa.errors, DhtError);
import_exception!(septa.errors, DialError);
import_exception!(septa.errors, Error);
import_exception!(septa.errors, RequestRefusedError);
import_exception!(septa.errors, ShutdownDialError);
import_exception!(septa.errors, ShutdownError);
import_exception!(septa.errors, StreamRefusedError);
import_exception!(septa.errors, StreamResetError);
import_exception!(septa.errors, UndeliveredError);

/// libp2p's reset code for a protocol that is not served.
const NEGOTIATION_FAILED: u32 = 0x1001;

#[cold]
pub(crate) fn exception(error: septa_capi::Error) -> PyErr {
    with_call(exception_of_kind(&error), &error)
}

/// Sets the attributes that tell what has become of a request.
fn with_call(exception: PyErr, error: &septa_capi::Error) -> PyErr {
    let call = error.call();
    for (name, is_set) in [("is_unhandled", call.is_unhandled), ("_is_at_deadline", call.is_at_deadline)] {
        if is_set && let Err(failure) = Python::attach(|py| exception.value(py).setattr(name, true)) {
            return failure;
        }
    }
    exception
}

fn exception_of_kind(error: &septa_capi::Error) -> PyErr {
    let text = error.to_string();
    match error.kind() {
        _ if error.call().is_of_dial => DialError::new_err(text),
        ErrorKind::Refused if error.reset_code().is_none_or(|code| code == NEGOTIATION_FAILED) => {
            StreamRefusedError::new_err(text)
        }
        // A handler's reset can overtake its agreement on the protocol. The program sees the same either way.
        ErrorKind::Refused | ErrorKind::Reset => StreamResetError::new_err((text, error.reset_code().unwrap_or(0))),
        ErrorKind::Ended => ClosedError::new_err(text),
        ErrorKind::Lost | ErrorKind::NotConnected => ConnectionLostError::new_err(text),
        ErrorKind::Denied => DialError::new_err(text),
        ErrorKind::Blocked | ErrorKind::Limit => Error::new_err(text),
        ErrorKind::Invalid | ErrorKind::Unknown => PyValueError::new_err(text),
        ErrorKind::Busy | ErrorKind::Broken | ErrorKind::State | ErrorKind::Forked => PyRuntimeError::new_err(text),
        ErrorKind::System => PyOSError::new_err(text),
    }
}

/// Works like [`exception`] for the outcome of a flush or a request. A refusal without a code has the peer's reason.
pub(crate) fn request_exception(error: septa_capi::Error) -> PyErr {
    if let Some(messages) = error.messages() {
        return UndeliveredError::new_err((error.to_string(), messages, error.is_queued()));
    }
    match (error.kind(), error.reset_code()) {
        (ErrorKind::Refused, None) => with_call(RequestRefusedError::new_err(error.to_string()), &error),
        _ => exception(error),
    }
}

/// Works like [`exception`] for a query of the DHT.
pub(crate) fn dht_exception(error: septa_capi::Error) -> PyErr {
    match error.kind() {
        ErrorKind::NotConnected | ErrorKind::Lost | ErrorKind::Refused | ErrorKind::Limit => {
            DhtError::new_err(error.to_string())
        }
        ErrorKind::Denied => ClosedError::new_err(error.to_string()),
        _ => exception(error),
    }
}

/// Returns the exception of a shutdown that has lost data of these protocols.
pub(crate) fn shutdown_exception(
    py: Python<'_>,
    error: &septa_capi::Error,
    protocols: &[ProtocolId],
) -> PyResult<PyErr> {
    let protocols = PyFrozenSet::new(py, protocols.iter().map(ProtocolId::as_str))?.unbind();
    let arguments = (error.to_string(), protocols);
    Ok(if error.call().is_of_dial { ShutdownDialError::new_err(arguments) } else { ShutdownError::new_err(arguments) })
}

/// Returns `None` for a blocked call, which is too common for an exception.
pub(crate) fn unless_blocked<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::Blocked => Ok(None),
        other => other.map(Some),
    }
}
