//! Conditions that must hold throughout a run.

use std::{
    fmt,
    sync::{Arc, Weak},
};

use septa_core::Instant;
use serde::{Deserialize, Serialize};

use crate::{panics, world::World};

/// The invariant that [`Simulation::forbid_panics`](crate::Simulation::forbid_panics) adds.
pub const NO_PANICS: &str = "no task panics";
/// The invariant that [`Failed::Host`](crate::Failed::Host) breaks.
pub const NO_HOST_FAILS: &str = "no host fails";

/// A violation of an invariant.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
pub struct Broken {
    /// The name of the invariant.
    pub invariant: String,
    /// A human-readable description of the violation.
    pub why: String,
    /// The step after which it was detected.
    pub step: u64,
    /// The true time at which it was detected.
    #[serde(with = "crate::encoding::instant")]
    pub at: Instant,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { invariant, why, step, at } = self;
        match invariant.as_str() {
            NO_HOST_FAILS => f.write_str(why),
            _ => {
                let (why, hints) = split_hints(why);
                write!(f, "broken: {invariant}: {why} (step {step}, at {at:?}){hints}")
            }
        }
    }
}

/// Splits the text of a failure into its message and the lines of hints after it.
fn split_hints(text: &str) -> (&str, &str) {
    text.split_at(text.find("\nhint").unwrap_or(text.len()))
}

/// Maximum number of words and of characters in a gist.
const GIST: (usize, usize) = (12, 100);

/// Returns the first words of a message without their digits, which identify a failure across runs.
pub fn gist(text: &str) -> String {
    let (words, characters) = GIST;
    // Hints differ between runs with the same bug.
    let (text, _) = split_hints(text);
    let without_digits = |word: &str| word.chars().filter(|letter| !letter.is_ascii_digit()).collect::<String>();
    let words: Vec<String> =
        panics::without_location(text).split_whitespace().take(words).map(without_digits).collect();
    words.join(" ").chars().take(characters).collect()
}

type Holds = Box<dyn FnMut(Instant) -> Result<(), String> + Send>;

pub(crate) struct Invariant {
    name: String,
    every: u64,
    holds: Holds,
}

impl Invariant {
    pub(crate) fn new(
        name: &str,
        every: u64,
        holds: impl FnMut(Instant) -> Result<(), String> + Send + 'static,
    ) -> Self {
        Self { name: name.to_owned(), every: every.max(1), holds: Box::new(holds) }
    }

    pub(crate) fn is_due(&self, step: u64) -> bool {
        step.is_multiple_of(self.every)
    }

    /// Returns the name and a description if the invariant is broken.
    pub(crate) fn check(&mut self, now: Instant) -> Option<(String, String)> {
        let why = (self.holds)(now).err()?;
        Some((self.name.clone(), why))
    }
}

/// A handle through which tasks report a broken invariant.
#[derive(Clone)]
pub struct Referee(Weak<World>);

impl Referee {
    pub(crate) fn new(world: &Arc<World>) -> Self {
        Self(Arc::downgrade(world))
    }

    /// Whether failures are ignored now, because the running host has crashed within a blocking call.
    #[doc(hidden)]
    pub fn is_step_excused(&self) -> bool {
        self.0.upgrade().is_some_and(|world| world.is_step_excused())
    }

    /// Reports a broken invariant, which ends the run after the current step. Only the first report counts.
    pub fn blame(&self, invariant: &str, why: impl Into<String>) {
        if let Some(world) = self.0.upgrade() {
            world.break_invariant(invariant, why.into());
        }
    }
}

impl fmt::Debug for Referee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Referee")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gist_tells_things_apart_but_not_their_numbers() {
        let said = |index: u32| gist(&format!("index out of bounds: the len is 3 but the index is {index}"));
        assert_eq!(said(7), "index out of bounds: the len is  but the index is");
        assert_eq!(said(7), said(12_345));
        assert_ne!(said(7), gist("index out of range"));
    }

    #[test]
    fn a_gist_is_short_whatever_was_said() {
        assert_eq!(gist(&"word ".repeat(100)).split(' ').count(), GIST.0);
        assert_eq!(gist(&"x".repeat(1000)).len(), GIST.1);
        assert_eq!(gist(&"\u{e9}".repeat(1000)).chars().count(), GIST.1);
        assert_eq!(gist(""), "");
    }
}
