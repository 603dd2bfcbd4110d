//! A `[patch]` for futures-timer 3, whose delays follow virtual time in Septa's simulator.
//!
//! A patch also applies to production builds. Outside a simulated host, a [`Delay`] therefore runs on the timer thread
//! of the original crate, or on the browser's timers.

#[cfg(all(target_arch = "wasm32", feature = "wasm-bindgen"))]
mod browser;
#[cfg(not(all(target_arch = "wasm32", feature = "wasm-bindgen")))]
mod native;

#[cfg(all(target_arch = "wasm32", feature = "wasm-bindgen"))]
pub use browser::Delay;
#[cfg(not(all(target_arch = "wasm32", feature = "wasm-bindgen")))]
pub use native::Delay;
