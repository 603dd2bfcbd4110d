//! Prepares a program that links this crate.

use std::time::Duration;

use futures::future::BoxFuture;
use futures_timer::Delay;
use septa_sim_tokio::rust_libp2p::{current_runtime, register};

type Sleep = fn(Duration) -> Option<BoxFuture<'static, ()>>;

// The first call into this crate would be too late. A plan has chosen its ciphers before any host runs, and a behaviour
// can set its timers before the transport exists.
ctor::declarative::ctor! {
    // SAFETY: Both calls only store to a static, which needs nothing that `main` sets up.
    #[ctor(unsafe)]
    fn before_main() {
        let is_timer_patched = Delay::simulate_with(sleep);
        register(is_timer_patched);
    }
}

fn sleep(duration: Duration) -> Option<BoxFuture<'static, ()>> {
    let runtime = current_runtime()?;
    Some(runtime.sleep(duration))
}

/// Lets this crate compile with the original futures-timer. The patch has a method of this name, which takes precedence.
#[allow(dead_code, reason = "used only without the patch")]
trait Unpatched {
    fn simulate_with(_sleep: Sleep) -> bool {
        false
    }
}

impl Unpatched for Delay {}
