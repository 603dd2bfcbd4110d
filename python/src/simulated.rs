//! The randomness and the clocks of hosts in a run of `septa.testing`.

use std::sync::OnceLock;

use pyo3::{exceptions::PyRuntimeError, prelude::*};

/// Set only in the forked process of a run, which exits when the run ends.
static SOURCE: OnceLock<Py<PyAny>> = OnceLock::new();

/// The seed of a new host, the Unix time in seconds, and a monotonic clock.
#[derive(FromPyObject)]
pub(crate) struct Inputs(pub(crate) [u8; 32], pub(crate) f64, pub(crate) Py<PyAny>);

/// Make every later host of this process take its seed and its clocks from `source`. Its keys are then predictable.
#[pyfunction]
pub(crate) fn simulate_hosts(source: Py<PyAny>) -> PyResult<()> {
    SOURCE.set(source).map_err(|_| PyRuntimeError::new_err("this process already plays a run"))
}

/// Returns `None` outside a run.
pub(crate) fn inputs() -> PyResult<Option<Inputs>> {
    let Some(source) = SOURCE.get() else { return Ok(None) };
    Python::attach(|py| source.bind(py).call0()?.extract().map(Some))
}
