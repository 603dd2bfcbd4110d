//! Shared ownership that also works on chips without compare-and-swap.
//!
//! [`Arc`] is that of `alloc` wherever `alloc` has one. On other targets, such as the RP2040 and the ESP32-C3, it is
//! that of `portable-atomic-util`. That one does not coerce to a trait object, so convert a `Box<dyn Trait>` instead.

#[cfg(target_has_atomic = "ptr")]
#[doc(no_inline)]
pub use alloc::sync::Arc;
#[cfg(target_has_atomic = "ptr")]
pub(crate) use core::sync::atomic::AtomicUsize;

#[cfg(not(target_has_atomic = "ptr"))]
pub(crate) use portable_atomic::AtomicUsize;
#[cfg(not(target_has_atomic = "ptr"))]
pub use portable_atomic_util::Arc;
