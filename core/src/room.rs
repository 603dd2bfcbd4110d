//! Limits the spare capacity of collections. A node has thousands of them, most with one item or none.

use alloc::collections::VecDeque;

use crate::collections::{OrdMap, OrdSet};

/// A collection that can free its memory when it is empty.
///
/// An empty B-tree keeps a leaf with eleven slots, and a queue keeps its peak capacity. Freeing them means that the
/// next insert allocates. That is negligible once per stream or action, but too expensive once per message.
pub(crate) trait GiveBack: Default {
    fn holds_nothing(&self) -> bool;

    fn give_back_if_empty(&mut self) {
        if self.holds_nothing() {
            *self = Self::default();
        }
    }
}

impl<T> GiveBack for VecDeque<T> {
    fn holds_nothing(&self) -> bool {
        self.is_empty()
    }
}

impl<T> GiveBack for OrdSet<T> {
    fn holds_nothing(&self) -> bool {
        self.is_empty()
    }
}

impl<K, V> GiveBack for OrdMap<K, V> {
    fn holds_nothing(&self) -> bool {
        self.is_empty()
    }
}

/// Appends to a queue that usually holds one or two items. Its capacity doubles starting at one instead of four.
#[inline]
pub(crate) fn push_back<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.len() == queue.capacity() {
        queue.reserve_exact(queue.len().max(1));
    }
    queue.push_back(item);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_empty_keeps_no_room_and_what_is_not_stays() {
        let mut queue = VecDeque::from([1, 2]);
        queue.give_back_if_empty();
        assert_eq!(queue, [1, 2]);
        queue.clear();
        assert!(queue.capacity() > 0);
        queue.give_back_if_empty();
        assert_eq!(queue.capacity(), 0);

        let mut set = OrdSet::from([1]);
        set.give_back_if_empty();
        assert_eq!(set, OrdSet::from([1]));
        let mut map = OrdMap::from([(1, "one")]);
        map.give_back_if_empty();
        assert_eq!(map, OrdMap::from([(1, "one")]));
    }

    #[test]
    fn a_queue_begins_with_one_place_and_still_grows_seldom() {
        let (mut queue, mut grown) = (VecDeque::new(), 0);
        push_back(&mut queue, 0);
        assert_eq!(queue.capacity(), 1);
        for number in 1..100_000 {
            let before = queue.capacity();
            push_back(&mut queue, number);
            grown += usize::from(queue.capacity() != before);
        }
        assert!(queue.iter().copied().eq(0..100_000));
        assert!(grown < 20, "{grown} times");
    }
}
