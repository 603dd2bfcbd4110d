//! `septa key`: the keys of clusters and of private networks.

use std::path::Path;

use septa_core::{SwarmKey, group::Key};
use serde_json::json;

use crate::{context::Context, failure::Failure, key_file, output::untrusted};

/// `septa key new`.
pub(crate) fn new(context: &Context, out: &Path) -> Result<(), Failure> {
    key_file::save(out, &Key::generate(context.seed()))?;
    print(context, out, "--key-file");
    Ok(())
}

/// `septa key new --swarm`.
pub(crate) fn new_swarm_key(context: &Context, out: &Path) -> Result<(), Failure> {
    key_file::save_swarm_key(out, &SwarmKey::generate(context.seed()))?;
    print(context, out, "--swarm-key");
    Ok(())
}

fn print(context: &Context, out: &Path, option: &str) {
    let file = out.to_string_lossy();
    context.output.result(
        format_args!("created {}; give it to every member with {option}", untrusted(&file)),
        json!({ "key_file": file }),
    );
}
