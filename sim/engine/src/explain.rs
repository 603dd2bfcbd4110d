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

pub(crate) fn explain(mut report: Report, mut transcript: Transcript, failed_host: Option<&str>) -> Explanation {
    let names = Vec::from_iter(report.hosts.iter().map(|host| host.name.as_str()));
    for row in &mut transcript.rows {
        if let Entry::Line(line) = &mut row.entry
            && matches!(line.kind, LineKind::FaultBegins | LineKind::FaultEnds)
        {
            line.text = fault_with_names(&line.text, &names);
        }
    }
    if let Some(failure) = &mut report.failure {
        failure.host = failed_host.and_then(|name| only_index(name, &names));
    }

    Explanation { html: report::html(&report, &transcript), text: report::excerpt(&report, &transcript) }
}

/// Returns the index of a host, unless several have its name.
fn only_index(name: &str, names: &[&str]) -> Option<usize> {
    let index = names.iter().position(|other| *other == name)?;
    (!names[index + 1..].contains(&name)).then_some(index)
}
