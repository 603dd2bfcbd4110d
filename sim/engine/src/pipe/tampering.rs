//! Corrupts the data of one pipe.

use crate::{
    plan::{FaultKind, Tamper},
    rng::LazyRng,
};

/// The planned corruptions, by stream offset.
#[derive(Default)]
pub(crate) struct Tampering {
    due: Vec<(u64, Tamper)>,
    /// The bytes that a truncation still has to drop.
    to_drop: u64,
}

impl Tampering {
    pub(crate) fn add(&mut self, position: u64, how: Tamper) {
        self.due.push((position, how));
        // The sort is stable, so changes at one offset keep their order.
        self.due.sort_by_key(|(position, _)| *position);
    }

    /// Cancels all pending changes.
    pub(crate) fn cancel_faults(&mut self) {
        self.due.clear();
        self.to_drop = 0;
    }

    /// Whether data before the offset `end` will be changed.
    pub(crate) fn affects(&self, end: u64) -> bool {
        self.to_drop > 0 || self.due.first().is_some_and(|(position, _)| *position < end)
    }

    /// Returns the bytes to send for a write at the offset `begin`. Calls `fired` for each effect.
    pub(crate) fn apply(
        &mut self,
        begin: u64,
        written: &[u8],
        rng: &mut LazyRng,
        fired: impl Fn(FaultKind),
    ) -> Vec<u8> {
        let end = begin + written.len() as u64;
        let due = self.due.partition_point(|(position, _)| *position < end);
        let due: Vec<(u64, Tamper)> = self.due.drain(..due).collect();
        let mut due = due.into_iter().peekable();
        let mut sent = Vec::with_capacity(written.len());
        for (offset, original) in (begin..end).zip(written.iter().copied()) {
            let (mut byte, mut flips) = (original, 0);
            while let Some((_, how)) = due.next_if(|(position, _)| *position <= offset) {
                let rest = &written[usize::try_from(offset - begin).unwrap_or(0)..];
                let has_changed = match how {
                    Tamper::Flip => {
                        byte ^= 1 << (rng.next_u64() % 8);
                        // A flip only counts if the byte is sent.
                        flips += 1;
                        false
                    }
                    Tamper::Truncate(len) => {
                        self.to_drop += u64::from(len);
                        len > 0
                    }
                    Tamper::Duplicate(len) => {
                        sent.extend(rest.iter().take(len.into()));
                        len > 0
                    }
                    Tamper::Insert(len) => {
                        sent.extend((0..len).map(|_| rng.next_u64().to_be_bytes()[0]));
                        len > 0
                    }
                };
                if has_changed {
                    fired(how.kind());
                }
            }
            if self.to_drop > 0 {
                self.to_drop -= 1;
            } else {
                sent.push(byte);
                // Two flips of the same bit cancel out.
                let flips = if byte == original { 0 } else { flips };
                (0..flips).for_each(|_| fired(FaultKind::Flip));
            }
        }
        sent
    }
}
