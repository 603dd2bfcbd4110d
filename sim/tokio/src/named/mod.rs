//! Tests that consist of named hosts and clients.

mod chaos;
mod context;
mod diagnosis;
#[cfg(test)]
mod explanation_tests;
mod member;
mod paced;
#[cfg(test)]
mod plan_tests;
mod progress;
mod review;
mod shared;
mod signal;
mod test;
#[cfg(test)]
mod tests;

pub use context::{Context, Task};
pub use test::Test;
