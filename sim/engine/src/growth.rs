//! Grows vectors in small steps.

/// Makes room for one more element.
///
/// Doubling would leave a quarter of a vector empty on average, which adds up with thousands of nodes.
pub(crate) fn make_room<T>(table: &mut Vec<T>) {
    if table.len() == table.capacity() {
        table.reserve_exact(step(table.len()));
    }
}

/// Returns the capacity to add to a full vector of `len` elements.
pub(crate) fn step(len: usize) -> usize {
    (len / 4).max(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_grows_seldom_and_wastes_little() {
        let (mut table, mut grown) = (Vec::new(), 0);
        for number in 0..100_000 {
            let before = table.capacity();
            make_room(&mut table);
            grown += usize::from(table.capacity() != before);
            table.push(number);
            assert!(table.capacity() <= table.len() + table.len() / 4 + 2);
        }
        assert!(grown < 60, "{grown} times");
    }
}
