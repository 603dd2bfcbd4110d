//! Reads plans, and saves the plan, the timeline and the events of a run.

use std::{
    env,
    fs::{self, File},
    io::{self, BufWriter, Read},
    path::{Path, PathBuf},
};

use septa_driver::text_file;

use super::options::Options;
use crate::{Scenario, output_file::Kind, plan::Plan, play_explained, play_exported, quiet::quietly};

/// Maximum length of a plan, in bytes. Stops a wrong path, such as a log's, from filling memory.
const MAX_PLAN_LEN: u64 = 4 << 20;

pub(super) fn read_plan(path: &Path) -> Result<Plan, String> {
    let file = path.display();
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|opened| opened.take(MAX_PLAN_LEN + 1).read_to_end(&mut bytes));
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.into());
    if read.map_err(|error| format!("cannot read {}: {error}", absolute.display()))? as u64 > MAX_PLAN_LEN {
        return Err(format!("{file} is too long for a plan"));
    }
    let text = text_file::decode(&bytes).map_err(|error| format!("{file}: {error}"))?;
    text.parse().map_err(|error| format!("{file}: {error}"))
}

/// Fails if a file that the options name holds something else, which would be lost.
pub(super) fn check(options: &Options) -> Result<(), String> {
    let named = [(&options.save_plan, Kind::Plan), (&options.report, Kind::Report), (&options.export, Kind::Export)];
    for (path, kind) in named.into_iter().filter_map(|(path, kind)| Some((path.as_ref()?, kind))) {
        if !kind.can_replace(path).map_err(|error| cannot_write(path, &error))? {
            return Err(format!("{} exists and is not {}: choose another file", path.display(), kind.name()));
        }
    }
    Ok(())
}

/// Returns the place of a failure's file unless the options name one: in Cargo's target folder if the program is.
pub(super) fn default_path(plan: &Plan, ending: &str) -> PathBuf {
    let program = env::current_exe().unwrap_or_default();
    let target = program.ancestors().skip(1).take(4).find(|folder| folder.join(".rustc_info.json").exists());
    let name = plan.scenario.as_deref().unwrap_or("scenario").replace(|it: char| !it.is_alphanumeric(), "-");
    target.unwrap_or(Path::new("target")).join("septa-sim").join(format!("{name}-{}{ending}", plan.seed))
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), String> {
    create_folder(path).and_then(|()| fs::write(path, text)).map_err(|error| cannot_write(path, &error))
}

/// Writes the timeline and the events that the options name, by replaying the plan. Returns a line for each.
///
/// If the run fails, its last log lines and messages come first.
pub(super) fn show(scenario: &dyn Scenario, plan: &Plan, command: &str, options: &Options) -> Result<String, String> {
    let mut lines = String::new();
    if let Some(path) = &options.report {
        let (outcome, explanation) = quietly(|| play_explained(scenario, plan, command));
        write(path, &explanation.html)?;
        if outcome.result.is_err() {
            lines += &explanation.text;
        }
        lines += &format!("the timeline is in {}\n", absolute(path));
    }
    if let Some(path) = &options.export {
        let export = |file| quietly(|| play_exported(scenario, plan, BufWriter::new(file)));
        let exported = create_folder(path).and_then(|()| File::create(path)).and_then(export);
        exported.map_err(|error| cannot_write(path, &error))?;
        lines += &format!("every event is in {}\n", absolute(path));
    }
    Ok(lines)
}

/// A test runs in the folder of its package, which need not be the one where its command was typed.
pub(super) fn absolute(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.into()).display().to_string()
}

fn create_folder(file: &Path) -> io::Result<()> {
    file.parent().map_or(Ok(()), fs::create_dir_all)
}

fn cannot_write(path: &Path, error: &io::Error) -> String {
    format!("cannot write {}: {error}", path.display())
}
