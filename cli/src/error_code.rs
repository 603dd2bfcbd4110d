//! Finds the code of a library's error that has none of its own.

use std::{error::Error, io, iter::successors};

use septa_core::protocol::ping;
use septa_driver::{OpenStreamError, PingError, ReadError, WriteError};

/// Returns the code of the stream's error behind `error`, and whether it is retriable.
pub(crate) fn of_stream(error: &(dyn Error + 'static)) -> (&'static str, bool) {
    let classify = |error: &(dyn Error + 'static)| {
        // The `source` of an `io::Error` skips the error that it wraps.
        let wrapped = error.downcast_ref().and_then(io::Error::get_ref);
        let error = wrapped.map_or(error, |wrapped| wrapped as &dyn Error);
        let open = error.downcast_ref().map(OpenStreamError::classify);
        let late = matches!(error.downcast_ref(), Some(PingError::Protocol(ping::Error::Timeout)))
            .then_some(("timed_out", true));
        open.or(late)
            .or(error.downcast_ref().map(ReadError::classify))
            .or(error.downcast_ref().map(WriteError::classify))
    };
    successors(Some(error), |&error| error.source()).find_map(classify).unwrap_or(("failed", false))
}
