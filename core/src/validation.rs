//! The checker behind every type of configuration errors. Shared with `septa-driver`; not part of the public API.

use alloc::vec::Vec;
use core::fmt;

/// Collects the errors of a configuration, so that the user sees all of them at once.
#[derive(Clone, PartialEq, Eq)]
pub struct Checker<E>(Vec<E>);

impl<E> Checker<E> {
    /// Records `error` unless the condition holds.
    pub fn require(&mut self, holds: bool, error: E) {
        if !holds {
            self.0.push(error);
        }
    }

    /// Records an error for each named count or duration that is zero.
    pub fn nonzero<T: Default + PartialEq>(
        &mut self,
        values: impl IntoIterator<Item = (&'static str, T)>,
        error: impl Fn(&'static str) -> E,
    ) {
        for (name, value) in values {
            self.require(value != T::default(), error(name));
        }
    }

    /// Records the errors of a nested configuration.
    pub fn include(&mut self, errors: impl IntoIterator<Item = E>) {
        self.0.extend(errors);
    }

    /// Ends the check.
    ///
    /// # Errors
    /// Returns the recorded errors, if there are any, in the public type that `wrap` creates.
    pub fn finish<W>(self, wrap: impl FnOnce(Self) -> W) -> Result<(), W> {
        if self.0.is_empty() { Ok(()) } else { Err(wrap(self)) }
    }

    /// Iterates over the errors in the order in which they were recorded.
    pub fn iter(&self) -> impl Iterator<Item = &E> {
        self.0.iter()
    }
}

impl<E> Default for Checker<E> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<E> From<E> for Checker<E> {
    fn from(error: E) -> Self {
        Self(alloc::vec![error])
    }
}

impl<E: fmt::Debug> fmt::Debug for Checker<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<E: fmt::Display> fmt::Display for Checker<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.0.iter().enumerate() {
            write!(f, "{}{error}", if index == 0 { "" } else { "; " })?;
        }
        Ok(())
    }
}
