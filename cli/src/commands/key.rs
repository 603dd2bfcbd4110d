//! `septa key`: cluster keys.

use std::path::Path;

use septa_core::group::Key;
use serde_json::json;

use crate::{context::Context, failure::Failure, key_file, output::untrusted};

/// `septa key new`.
pub(crate) fn new(context: &Context, out: &Path) -> Result<(), Failure> {
    key_file::save(out, &Key::generate(context.seed()))?;
    let file = out.to_string_lossy();
    context.output.result(
        format_args!("created {}; give it to every member with --key-file", untrusted(&file)),
        json!({ "key_file": file }),
    );
    Ok(())
}
