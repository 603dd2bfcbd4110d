//! A random number generator that is initialised on first use.

use septa_core::{Seed, SeedStream};

/// A generator that stays small until it is used. A [`SeedStream`] is large, and most of the thousands of pipes and
/// clocks never draw a number.
pub(crate) struct LazyRng(State);

enum State {
    Unused(Seed),
    Begun(Box<SeedStream>),
}

impl LazyRng {
    pub(crate) fn new(seed: Seed) -> Self {
        Self(State::Unused(seed))
    }

    /// The next 64 bits.
    pub(crate) fn next_u64(&mut self) -> u64 {
        if let State::Unused(seed) = &mut self.0 {
            self.0 = State::Begun(Box::new(seed.public_stream()));
        }
        match &mut self.0 {
            State::Begun(stream) => stream.next_u64(),
            State::Unused(_) => unreachable!("initialised above"),
        }
    }

    /// Draws a number below `bound`, or 0 if that is 0.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        (self.next_u64() % bound.max(1) as u64) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_drawn_late_is_what_would_have_been_drawn_at_once() {
        let mut rng = LazyRng::new(Seed::from_bytes([7; 32]));
        let mut stream = Seed::from_bytes([7; 32]).public_stream();
        for _ in 0..3 {
            assert_eq!(rng.next_u64(), stream.next_u64());
        }
    }
}
