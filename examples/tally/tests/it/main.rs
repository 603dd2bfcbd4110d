//! One test program, because each would link all dependencies again.

mod api;
mod checks;
mod crates;
mod mistakes;
mod processes;
mod simulated;
