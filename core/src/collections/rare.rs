//! A list that is nearly always empty.

use alloc::{boxed::Box, vec::Vec};

/// Takes one word while it is empty, because each connection has several.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(clippy::box_collection, reason = "an empty `Vec` takes three words")]
pub(crate) struct RareList<T>(Option<Box<Vec<T>>>);

impl<T> RareList<T> {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn as_slice(&self) -> &[T] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    pub(crate) fn push(&mut self, item: T) {
        self.0.get_or_insert_default().push(item);
    }

    /// Adds an item in place of those that it `replaces`. The oldest gives way if there would be more than `max`.
    pub(crate) fn push_latest(&mut self, item: T, max: usize, replaces: impl Fn(&T, &T) -> bool) {
        let items = self.0.get_or_insert_default();
        items.retain(|other| !replaces(&item, other));
        if items.len() >= max.max(1) {
            items.remove(0);
        }
        items.push(item);
    }

    pub(crate) fn take(&mut self) -> Vec<T> {
        self.0.take().map_or_else(Vec::new, |items| *items)
    }
}

impl<T> Default for RareList<T> {
    fn default() -> Self {
        Self(None)
    }
}
