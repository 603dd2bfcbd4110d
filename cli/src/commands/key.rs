//! `septa key`: the keys of clusters and of private networks, and the token for cargo.

use std::{ffi::OsString, path::Path};

use septa_core::{SwarmKey, group::Key};
use serde_json::json;

use crate::{args::NodeFlags, context::Context, failure::Failure, key_file, output::untrusted, settings};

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

/// `septa key cargo`.
pub(crate) fn cargo(context: &Context, home: &Option<OsString>) -> Result<(), Failure> {
    let (options, _) = settings::of_command(NodeFlags::given([("home", home)]))?;
    let token = options.home.cargo_token(context.seed())?.to_hex();
    context.output.result(token.as_str(), json!({ "ok": true, "token": token.as_str() }));
    Ok(())
}

fn print(context: &Context, out: &Path, option: &str) {
    let file = out.to_string_lossy();
    context.output.result(
        format_args!("created {}; give it to every member with {option}", untrusted(&file)),
        json!({ "key_file": file }),
    );
}
