//! Tests real nodes in virtual time, under faults (feature `sim`).

pub use septa_sim::plan::FaultKind;
