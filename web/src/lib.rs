//! A [`septa_capi::Host`] behind plain WebAssembly exports. One instance is one node, and the module imports nothing.
//!
//! `lib/wasm.ts` is the other side of this interface.

#[allow(unsafe_code, reason = "`no_mangle` counts as such")]
mod calls;
mod events;
#[allow(unsafe_code, reason = "`no_mangle` counts as such")]
mod exchange;
