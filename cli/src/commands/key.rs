//! `septa key`: cluster keys.

use std::path::Path;

use septa_core::group::Key;
use serde_json::json;

use crate::{context::World, failure::Failure, key_file, output::untrusted};

/// `septa key new`.
pub(crate) fn new(world: &World, out: &Path) -> Result<(), Failure> {
    key_file::save(out, &Key::generate(world.seed()))?;
    let file = out.to_string_lossy();
    world.output.result(
        format_args!("created {}; give it to every member with --key-file", untrusted(&file)),
        json!({ "key_file": file }),
    );
    Ok(())
}
