//! Describes a recorded run for people: as a page, and as a few lines for the terminal.

use serde::{Deserialize, Serialize};

use crate::{
    plan::fault_with_names,
    report::{
        self, Report,
        transcript::{Entry, LineKind, Transcript},
    },
};

/// A description of a run for people.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Explanation {
    /// The timeline, as a web page.
    pub html: String,
    /// The last events before a failure, as whole lines for a terminal.
    pub text: String,
}

/// The kind of a run's result, as far as it changes the explanation.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Verdict<'v> {
    HostFailed(&'v str),
    /// The failure is named after what should have been true.
    RuleBroken,
    /// A flood of messages can be what has stopped the run.
    TooBusy,
    #[default]
    Other,
}

pub(crate) fn explain(mut report: Report, mut transcript: Transcript, verdict: Verdict<'_>) -> Explanation {
    let names = Vec::from_iter(report.hosts.iter().map(|host| host.name.as_str()));
    for row in &mut transcript.rows {
        if let Entry::Line(line) = &mut row.entry
            && matches!(line.kind, LineKind::FaultBegins | LineKind::FaultEnds)
        {
            line.text = fault_with_names(&line.text, &names);
        }
    }

    match (verdict, &mut report.failure) {
        (Verdict::HostFailed(name), Some(failure)) => failure.host = only_index(name, &names),
        (Verdict::RuleBroken, Some(failure)) => failure.invariant = format!("'{}' does not hold", failure.invariant),
        _ => {}
    }
    if verdict != Verdict::TooBusy {
        transcript.flood = None;
    }

    Explanation { html: report::html(&report, &transcript), text: report::excerpt(&report, &transcript) }
}

/// Returns the index of a host, unless several have its name.
fn only_index(name: &str, names: &[&str]) -> Option<usize> {
    let index = names.iter().position(|other| *other == name)?;
    (!names[index + 1..].contains(&name)).then_some(index)
}
