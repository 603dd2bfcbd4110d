//! Records what has become of each call, at its client and at its server.

use std::sync::Mutex;

use septa_core::requests::RequestError;

use crate::{
    Coverage, Referee, Run,
    suite::{coverage, setup::lock},
};

const ONCE: &str = "no call is handled twice";
const TRUTH: &str = "a call that fails as not handled is never handled";
const SURVIVES: &str = "no call fails in a deployment";
const OWN_RESPONSE: &str = "each call gets its own response";

/// A call has the number of its entry.
pub(super) struct Ledger {
    calls: Mutex<Vec<Entry>>,
    pub(super) coverage: Coverage,
    pub(super) referee: Referee,
}

#[derive(Default)]
struct Entry {
    must_succeed: bool,
    is_handled: bool,
    has_ended: bool,
    /// The error that has called it not handled.
    denial: Option<String>,
}

impl Ledger {
    pub(super) fn new(run: &Run<'_>) -> Self {
        Self { calls: Mutex::default(), coverage: run.coverage.clone(), referee: run.simulation.referee() }
    }

    pub(super) fn begin(&self, must_succeed: bool) -> usize {
        let mut calls = lock(&self.calls);
        calls.push(Entry { must_succeed, ..Entry::default() });
        calls.len() - 1
    }

    pub(super) fn handle(&self, call: usize) {
        let entry = &mut lock(&self.calls)[call];
        if entry.is_handled {
            self.referee.blame(ONCE, format!("call {call}"));
        }
        entry.is_handled = true;
        self.check_truth(call, entry);
    }

    /// Records the result of a call. A response is the number of the call that it answers.
    pub(super) fn end(&self, call: usize, result: Result<usize, RequestError>) {
        let entry = &mut lock(&self.calls)[call];
        entry.has_ended = true;
        match result {
            Ok(answered) if answered == call => {}
            Ok(answered) => self.referee.blame(OWN_RESPONSE, format!("call {call} got that of {answered}")),
            Err(error) if entry.must_succeed => self.referee.blame(SURVIVES, format!("call {call}: {error}")),
            Err(error) if error.is_unhandled() => {
                self.coverage.note(coverage::NOT_HANDLED);
                entry.denial = Some(error.to_string());
                self.check_truth(call, entry);
            }
            Err(_) => {}
        }
    }

    pub(super) fn check_ended(&self) -> Result<(), String> {
        match lock(&self.calls).iter().position(|entry| !entry.has_ended) {
            Some(call) => Err(format!("call {call} has not")),
            None => Ok(()),
        }
    }

    fn check_truth(&self, call: usize, entry: &Entry) {
        if let (true, Some(error)) = (entry.is_handled, &entry.denial) {
            self.referee.blame(TRUTH, format!("call {call}: {error}"));
        }
    }
}
