//! Carries out the machine's disk jobs.

use std::sync::Arc;

use septa_mesh::content::{Action, Job, Outcome, Piece, Transfers};

use super::{
    error::Result,
    files::Held,
    shared::Shared,
    table::{State, Writing},
};
use crate::tasks::yield_now;

/// The number of jobs that run at a time.
pub(super) const WORKERS: usize = 2;
/// Jobs after which a worker gives its thread back, so that other blocking work gets a turn in a small pool.
const JOBS_PER_BATCH: usize = 256;
/// Jobs after which a busy worker wakes the machine's task and the caller. Each wake-up costs a switch of threads.
const JOBS_PER_WAKE: usize = 4;

/// The content that a job works on.
enum Subject {
    Held(Arc<Held>),
    Fetching(Arc<Writing>),
    Removed,
}

/// Runs until the machine has stopped.
pub(super) async fn run(shared: Arc<Shared>) {
    while shared.machine.until(|gate| gate.inner().has_jobs()).await && shared.blocking(run_batch).await.is_ok() {
        yield_now().await;
    }
}

/// Takes each job straight from the machine, so that a busy worker never waits for a task.
fn run_batch(shared: &Shared) -> Result<()> {
    let mut next = shared.without_turn(|state, machine, _| take(state, machine));
    let mut left = JOBS_PER_BATCH;
    while let Some((Job { id, piece, action }, subject)) = next {
        let result = perform(shared, &subject, &piece, action);
        left -= 1;
        let mut wakes = left.is_multiple_of(JOBS_PER_WAKE);
        next = shared.without_turn(|state, machine, now| {
            wakes |= !machine.has_jobs();
            match (&subject, &result) {
                (Subject::Fetching(writing), Err(error)) => writing.download.end(&mut state.woken, Err(error.clone())),
                (Subject::Fetching(writing), Ok(_)) if wakes => writing.download.update(&mut state.woken, |_| ()),
                _ => {}
            }
            machine.handle_disk(now, id, result.unwrap_or(Outcome::Failed));
            if left == 0 || state.is_closed { None } else { take(state, machine) }
        });

        if wakes || next.is_none() {
            shared.machine.wake();
        }
    }
    Ok(())
}

fn take(state: &State, machine: &mut Transfers) -> Option<(Job, Subject)> {
    let job = machine.poll_disk()?;
    let id = job.piece.content;
    let fetching = || state.fetching.get(&id).cloned().map_or(Subject::Removed, Subject::Fetching);
    Some((job, state.held(id).cloned().map_or_else(fetching, Subject::Held)))
}

fn perform(shared: &Shared, subject: &Subject, piece: &Piece, action: Action) -> Result<Outcome> {
    match (subject, action) {
        (Subject::Held(held), Action::Read { header }) => shared.read(held, piece, &header).map(Outcome::Read),
        (Subject::Fetching(from), Action::Read { header }) => from.download.serve(piece, &header).map(Outcome::Read),
        (Subject::Fetching(to), Action::Write(bytes)) if piece.verify(&bytes) => shared.write(to, piece, bytes, false),
        (Subject::Fetching(_), Action::Write(_)) => Ok(Outcome::Wrong),
        (Subject::Fetching(writing), Action::Check) => writing.download.check(piece),
        (Subject::Held(_) | Subject::Removed, _) => Ok(Outcome::Failed),
    }
}
