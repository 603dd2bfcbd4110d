//! Gossipsub nodes that are controlled line by line. `README.md` lists their options and commands.

pub mod rust;
pub mod septa;
mod text;

use std::time::Duration;

/// The backoff with the option `long-backoff`. It outlasts a test.
const LONG_BACKOFF: Duration = Duration::from_secs(600);
