//! The error of a `main`, a handler or a simulated host.

use alloc::boxed::Box;
use core::{error::Error, fmt, ops::Deref};

/// Any error, boxed. `?` converts every error type to it, and `into` converts a text.
///
/// Its `Debug` output is the error's message. So a `main` that returns it prints the cause and the advice, where a plain
/// `Box<dyn Error>` prints the names of variants. To get at the original error, call `downcast_ref`.
pub struct AnyError(Box<dyn Error + Send + Sync>);

impl AnyError {
    /// Returns the original error.
    ///
    /// In a function that returns this type, write `.map_err(septa::Error::into_inner)?`. Rust allows no conversion for
    /// `?` in both directions.
    pub fn into_inner(self) -> Box<dyn Error + Send + Sync> {
        self.0
    }
}

// Because of this conversion, the type itself cannot implement `Error`.
impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for AnyError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl From<AnyError> for Box<dyn Error> {
    fn from(error: AnyError) -> Self {
        error.0
    }
}

#[cfg(feature = "anyhow")]
impl From<AnyError> for anyhow::Error {
    fn from(error: AnyError) -> Self {
        Self::from_boxed(error.0)
    }
}

impl Deref for AnyError {
    type Target = dyn Error + Send + Sync;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

impl fmt::Display for AnyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for AnyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}
