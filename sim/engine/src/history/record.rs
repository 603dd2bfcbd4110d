//! Recorded operations, and the findings of a check.
// The hidden methods of `Checkable` use these types, so they are `pub`. No other crate can name them.

use std::{fmt::Debug, sync::Arc};

use septa_core::Instant;

/// A type whose history can be checked: a register, a log, a set, or any [`Model`](super::Model).
pub trait Checkable: Sized + 'static {
    #[doc(hidden)]
    type Request: Debug + Send;
    #[doc(hidden)]
    type Response: Debug + Send;

    /// Classifies an operation that has succeeded.
    #[doc(hidden)]
    fn access(request: &Self::Request, response: &Self::Response) -> Access;

    /// Checks the operations of one key, which are sorted by their start.
    #[doc(hidden)]
    fn check(records: &[Record<Self>]) -> Result<(), Finding>;
}

/// How an operation uses the state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// It changes nothing.
    Read,
    /// It changes the state, and its result reveals nothing.
    Write,
    /// It can change the state and reveal it.
    Update,
}

/// The start or the end of an operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    /// The position among all starts and ends. Many of them can have the same time.
    pub(super) order: u64,
    pub(super) step: u64,
    pub(super) at: Instant,
}

/// The end of an operation that can still take effect.
pub(super) const NEVER: u64 = u64::MAX;

pub(super) enum Ending<T> {
    Ok(Moment, T),
    Failed(Moment),
    Unknown,
}

/// One operation.
pub struct Record<C: Checkable> {
    pub(super) host: Arc<str>,
    pub(super) request: C::Request,
    pub(super) start: Moment,
    pub(super) ending: Ending<C::Response>,
}

impl<C: Checkable> Record<C> {
    pub(super) fn response(&self) -> Option<&C::Response> {
        match &self.ending {
            Ending::Ok(_, response) => Some(response),
            Ending::Failed(_) | Ending::Unknown => None,
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.ending, Ending::Failed(_))
    }

    /// Returns the position of its success, or [`NEVER`].
    pub(super) fn end(&self) -> u64 {
        match self.ending {
            Ending::Ok(end, _) => end.order,
            Ending::Failed(_) | Ending::Unknown => NEVER,
        }
    }

    /// Whether it succeeded before `other` began.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        self.end() < other.start.order
    }

    pub(super) fn last_moment(&self) -> Moment {
        match self.ending {
            Ending::Ok(end, _) | Ending::Failed(end) => end,
            Ending::Unknown => self.start,
        }
    }
}

/// The invariant that a history breaks if the check cannot decide it.
pub(super) const CHECKABLE: &str = "the history can be checked";

/// The reason why a history does not pass.
#[derive(Debug)]
pub struct Finding {
    /// Shrinking compares it, so it has no details.
    pub(super) invariant: &'static str,
    pub(super) why: String,
    /// The indices of the records to show.
    pub(super) shown: Vec<usize>,
}

impl Finding {
    pub(super) fn new(invariant: &'static str, why: impl Into<String>, shown: impl IntoIterator<Item = usize>) -> Self {
        let mut shown = Vec::from_iter(shown);
        shown.sort_unstable();
        shown.dedup();
        Self { invariant, why: why.into(), shown }
    }
}
