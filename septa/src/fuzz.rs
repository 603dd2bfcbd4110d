//! Fuzzes your handler or protocol with hostile peers, in a plain `cargo test` (feature `fuzz`).
//!
//! ```test_harness
//! use septa::{Format, fuzz::Fuzzer};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Serialize, Deserialize, Debug)]
//! enum Request {
//!     Add(u32, u32),
//!     Divide(u32, u32),
//! }
//!
//! fn handle(request: Request) -> Option<u32> {
//!     match request {
//!         Request::Add(a, b) => a.checked_add(b),
//!         Request::Divide(a, b) => Some(a / b), // The bug.
//!     }
//! }
//!
//! #[test]
//! #[should_panic = "peer 0 sends Divide(0, 0)"]
//! fn no_request_causes_a_panic() {
//!     Fuzzer::typed(Format::Cbor, handle).check(0..1000);
//! }
//! ```
//!
//! The fuzzer makes requests from their type. It shrinks a failure, and prints the remaining requests and the command that
//! replays them. Leave out `should_panic` in a test of your own.
//!
//! | to fuzz | start with |
//! |---|---|
//! | a handler of typed requests or messages | [`Fuzzer::typed`] |
//! | the same with a state, such as `Bank::handle(&mut self, peer, request)` | [`Fuzzer::typed_with_state(format, Bank::default, Bank::handle)`](Fuzzer::typed_with_state) |
//! | a function that takes bytes | [`Fuzzer::parser`], [`Fuzzer::handler`] or [`Fuzzer::responder`] |
//! | a [protocol of your own](crate::protocol) | [`Fuzzer::new`] |
//!
//! [`Fuzzer::invariant`] adds your assertions, and [`Fuzzer::size`] looks for leaks.

pub use septa_core::testing::fuzz::{Fuzzer, Handler};
