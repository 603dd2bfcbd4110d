//! Finds the problems that go on with another cause than the one in the log.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::Instant;

use crate::problem::Problem;

/// The pause after a report doubles between these. Stops a server whose errors all differ from flooding the log.
const MIN_PAUSE: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_secs(600);

#[derive(Default, Debug)]
pub(super) struct Causes(Vec<Report>);

#[derive(Debug)]
struct Report {
    problem: Problem,
    at: Instant,
    pause: Duration,
}

impl Causes {
    /// Returns the problems to report again.
    pub(super) fn review<'p>(&mut self, now: Instant, current: &'p [Problem]) -> Vec<&'p Problem> {
        self.0.retain(|report| current.iter().any(|problem| problem.is_same(&report.problem)));
        let mut changed = Vec::new();
        for problem in current.iter().filter(|problem| problem.has_cause()) {
            let report = |pause| Report { problem: problem.clone(), at: now, pause };
            match self.0.iter_mut().find(|last| last.problem.is_same(problem)) {
                None => self.0.push(report(MIN_PAUSE)),
                Some(last) if last.problem != *problem && last.at.saturating_add(last.pause) <= now => {
                    *last = report(last.pause.saturating_mul(2).min(MAX_PAUSE));
                    changed.push(problem);
                }
                Some(_) => {}
            }
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    /// The seconds with a report.
    fn reports(cause_at: fn(u64) -> Option<u64>) -> Vec<u64> {
        let mut causes = Causes::default();
        Vec::from_iter((0..2300).filter(|&second| {
            let problem = cause_at(second).map(|cause| Problem::SnapshotStore { cause: cause.to_string() });
            !causes.review(Instant::EPOCH.saturating_add(Duration::from_secs(second)), problem.as_slice()).is_empty()
        }))
    }

    #[test]
    fn a_cause_that_changes_during_a_pause_is_reported_once_after_it() {
        assert_eq!(reports(|second| Some(second.min(1))), [2]);
    }

    #[test]
    fn reports_become_rare_until_the_problem_ends() {
        let seconds = reports(|second| (second != 2295).then_some(second));
        assert_eq!(seconds, [2, 6, 14, 30, 62, 126, 254, 510, 1022, 1622, 2222, 2298]);
    }
}
