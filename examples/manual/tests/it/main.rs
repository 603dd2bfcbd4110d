//! Tests of `septa` that need its optional features.

mod formats;
mod overtaken;
mod randomness;
