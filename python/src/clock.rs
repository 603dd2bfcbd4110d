//! The time of a host.

use std::time::{Duration, Instant};

use pyo3::{exceptions::PyValueError, prelude::*};

pub(crate) enum Clock {
    /// The system's monotonic clock, counted from this instant.
    System(Instant),
    /// A Python function that returns seconds.
    Custom(Py<PyAny>),
}

impl Clock {
    #[allow(clippy::disallowed_methods, reason = "this is the boundary where time enters")]
    pub(crate) fn new(custom: Option<Py<PyAny>>) -> Self {
        custom.map_or_else(|| Self::System(Instant::now()), Self::Custom)
    }

    /// Returns the time in nanoseconds.
    pub(crate) fn now(&self) -> PyResult<u64> {
        let elapsed = match self {
            Self::System(origin) => origin.elapsed(),
            Self::Custom(clock) => duration(Python::attach(|py| clock.bind(py).call0()?.extract())?)?,
        };
        Ok(elapsed.as_nanos().try_into()?)
    }
}

pub(crate) fn duration(seconds: f64) -> PyResult<Duration> {
    Duration::try_from_secs_f64(seconds)
        .map_err(|_| PyValueError::new_err(format!("{seconds} seconds is negative or too long")))
}
