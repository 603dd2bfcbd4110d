//! Protects existing files from `septa sim`: a file with other content is never overwritten.

use septa_sim::output_file::Kind;

use super::cannot_write;
use crate::{args::SimArgs, failure::Failure};

/// Fails before the first run if an output file exists with other content, such as a private key.
pub(super) fn check(args: &SimArgs) -> Result<(), Failure> {
    let files = [(&args.save_plan, Kind::Plan), (&args.report, Kind::Report), (&args.export, Kind::Export)];
    let named: Vec<_> = files.into_iter().filter_map(|(file, kind)| Some((file.as_ref()?, kind))).collect();
    for (index, (file, kind)) in named.iter().copied().enumerate() {
        if named.iter().skip(index + 1).any(|(other, _)| *other == file) {
            return Err(Failure::usage(format_args!("{} is named for two outputs", file.display())));
        }
        if !kind.can_replace(file).map_err(|error| cannot_write(file, &error))? {
            let what = kind.name();
            return Err(Failure::new(
                format_args!("{} exists and is not {what}: it was left as it is", file.display()),
                "choose another file",
            ));
        }
    }
    Ok(())
}
