//! Errors in the configuration of a node.

use core::time::Duration;

use crate::validation::Checker;

/// An invalid value in the configuration of a node.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidValue {
    /// A limit or duration is zero, so it would refuse everything or expire at once.
    #[error("{name} must be more than zero")]
    Zero {
        /// The name of the field.
        name: &'static str,
    },
    /// A value exceeds another that bounds it.
    #[error("{lower} must not be more than {upper}")]
    Order {
        /// The field that must not be the larger one.
        lower: &'static str,
        /// The field, or the constant, that it exceeds.
        upper: &'static str,
    },
}

/// All errors in the configuration of a node, or in a part of it.
#[derive(Clone, PartialEq, Eq, Debug, Default, thiserror::Error)]
#[error("{0}")]
pub struct InvalidValues(Checker<InvalidValue>);

impl InvalidValues {
    /// Iterates over the errors, of which there is at least one.
    pub fn iter(&self) -> impl Iterator<Item = &InvalidValue> {
        self.0.iter()
    }

    pub(super) fn not_zero(&mut self, name: &'static str, value: Duration) {
        self.refuse(value.is_zero(), InvalidValue::Zero { name });
    }

    pub(super) fn not_more(&mut self, lower: &'static str, upper: &'static str, ordered: bool) {
        self.refuse(!ordered, InvalidValue::Order { lower, upper });
    }

    pub(super) fn refuse(&mut self, wrong: bool, error: InvalidValue) {
        self.0.require(!wrong, error);
    }

    pub(super) fn merge(&mut self, part: Result<(), Self>) {
        if let Err(errors) = part {
            self.0.include(errors.iter().cloned());
        }
    }

    pub(super) fn into_result(self) -> Result<(), Self> {
        self.0.finish(Self)
    }
}
