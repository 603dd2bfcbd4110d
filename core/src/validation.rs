//! Checks configurations.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};
use core::fmt;

/// A configuration has values that cannot work. The message names all of them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InvalidConfig(Vec<String>);

impl InvalidConfig {
    /// Returns a sentence for each invalid value. There is at least one.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }
}

impl fmt::Display for InvalidConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.0.iter().enumerate() {
            write!(f, "{}{error}", if index == 0 { "" } else { "; " })?;
        }
        Ok(())
    }
}

impl core::error::Error for InvalidConfig {}

crate::error_codes!(InvalidConfig {
    _ => ("invalid_argument", false),
});

/// Returns the error for one invalid value.
pub fn invalid(error: impl fmt::Display) -> InvalidConfig {
    InvalidConfig(alloc::vec![error.to_string()])
}

/// Collects the errors of a configuration, so that the user sees all of them at once.
#[derive(Debug, Default)]
pub struct Checker(Vec<String>);

impl Checker {
    /// Records `error` unless the condition holds.
    pub fn require(&mut self, holds: bool, error: impl fmt::Display) {
        if !holds {
            self.add(&error);
        }
    }

    /// Records `error`.
    #[cold]
    pub fn add(&mut self, error: &dyn fmt::Display) {
        self.0.push(error.to_string());
    }

    /// Records an error for each named count or duration that is zero.
    pub fn nonzero<T: Default + PartialEq>(&mut self, values: impl IntoIterator<Item = (&'static str, T)>) {
        for (name, value) in values {
            if value == T::default() {
                self.add(&format_args!("{name} must not be zero"));
            }
        }
    }

    /// Records that the value named `lower` exceeds the value named `upper`, unless they are in order.
    pub fn ordered(&mut self, lower: &str, upper: &str, is_in_order: bool) {
        if !is_in_order {
            self.add(&format_args!("{lower} must not be more than {upper}"));
        }
    }

    /// Records the errors of a nested configuration.
    pub fn include(&mut self, outcome: Result<(), InvalidConfig>) {
        if let Err(errors) = outcome {
            self.0.extend(errors.0);
        }
    }

    /// Ends the check.
    ///
    /// # Errors
    /// Returns the recorded errors, if there are any.
    pub fn finish(self) -> Result<(), InvalidConfig> {
        if self.0.is_empty() { Ok(()) } else { Err(InvalidConfig(self.0)) }
    }
}
