//! The hooks of septa-sim-libp2p, which is in a workspace of its own.

use std::sync::{Arc, OnceLock};

use septa_driver::Runtime;
use septa_sim_engine::Crypto;

use crate::host::Host;

const PATCH_ADVICE: &str = "\
rust-libp2p takes its timers from a real thread, unless futures-timer is patched. Add this to the Cargo.toml of your \
workspace, with the URL of septa-sim-libp2p:

  [patch.crates-io]
  futures-timer = { git = \"URL\" }

For a clone, write `path = \"CLONE/sim/libp2p/futures-timer\"`. Then run `cargo update futures-timer`.";

/// Empty unless the program links that crate.
static IS_TIMER_PATCHED: OnceLock<bool> = OnceLock::new();

/// Records that any `Test` of this program can have a `Swarm`. It is called before `main`.
pub fn register(is_timer_patched: bool) {
    IS_TIMER_PATCHED.get_or_init(|| is_timer_patched);
}

/// Returns the runtime of the host whose code is running.
pub fn current_runtime() -> Option<Arc<dyn Runtime>> {
    Host::current().map(|host| host.runtime.clone())
}

/// Returns the ciphers that every plan must have. A `Swarm` cannot talk to a node that has the fast ones.
pub(crate) fn required_crypto() -> Option<Crypto> {
    IS_TIMER_PATCHED.get().map(|_| Crypto::Real)
}

pub(crate) fn check_patch() -> Result<(), String> {
    if IS_TIMER_PATCHED.get() == Some(&false) { Err(PATCH_ADVICE.to_owned()) } else { Ok(()) }
}
