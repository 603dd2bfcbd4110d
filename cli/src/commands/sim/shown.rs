//! Writes the report and the export of one run.

use std::{fs::File, io::BufWriter, path::Path};

use septa_sim::{Scenario, plan::Plan, play_explained, play_exported};

use super::{cannot_write, write};
use crate::{args::SimArgs, failure::Failure};

/// A run that `--report` and `--export` show.
pub(super) struct Shown<'s> {
    pub(super) scenario: &'s dyn Scenario,
    pub(super) plan: Plan,
    /// The command that replays it.
    pub(super) command: String,
}

impl Shown<'_> {
    /// Writes the requested files. Each takes a replay, which observing does not change.
    pub(super) fn write_files(&self, args: &SimArgs) -> Result<(), Failure> {
        if let Some(file) = &args.report {
            write(file, &play_explained(self.scenario, &self.plan, &self.command).1.html)?;
        }
        if let Some(file) = &args.export {
            self.export(file)?;
        }
        Ok(())
    }

    /// Streams the export to a file, because it can reach 1 GiB.
    fn export(&self, file: &Path) -> Result<(), Failure> {
        let out = File::create(file).map_err(|error| cannot_write(file, &error))?;
        let played = play_exported(self.scenario, &self.plan, BufWriter::new(out));
        played.map(drop).map_err(|error| cannot_write(file, &error))
    }
}
