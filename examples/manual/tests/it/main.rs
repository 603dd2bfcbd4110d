//! Tests of `septa` that need its optional features.

mod formats;
mod fuzzed_handler;
mod fuzzing;
mod randomness;
mod readme;
mod typed;
