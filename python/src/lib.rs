//! `septa._native`: the safe layer of `septa-capi` as a Python class. Its doc comments are what `help()` shows.

mod clock;
mod errors;
mod events;
mod host;
mod interfaces;
mod listen;
mod peer_texts;
mod plan;
mod simulated;

use pyo3::prelude::*;

/// Return the peer id that an address ends in, as events write it.
#[pyfunction]
fn peer_id_of(peer: &str) -> PyResult<String> {
    septa_capi::parse_peer(peer).map(|peer| peer.to_string()).map_err(errors::exception)
}

/// The native part of septa.
#[pymodule]
fn _native(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add("__version__", env!("CARGO_PKG_VERSION"))?;
    module.add_function(wrap_pyfunction!(peer_id_of, module)?)?;
    module.add_function(wrap_pyfunction!(interfaces::interfaces, module)?)?;
    module.add_function(wrap_pyfunction!(interfaces::local_ips, module)?)?;
    module.add_function(wrap_pyfunction!(listen::parse_listen, module)?)?;
    module.add_function(wrap_pyfunction!(simulated::simulate_hosts, module)?)?;
    module.add_class::<plan::Plan>()?;
    module.add_class::<host::Host>()
}
