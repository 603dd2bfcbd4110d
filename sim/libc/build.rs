//! Leaves the functions of libc alone where a tool must see each call of them.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(keeps_libc)");
    // Only an unstable `cfg` tells of sanitizers. These two call libc before instrumented code can run.
    let sanitizers = env::var("CARGO_CFG_SANITIZE").unwrap_or_default();
    if env::var_os("CARGO_CFG_MIRI").is_some() || sanitizers.split(',').any(|name| matches!(name, "thread" | "memory"))
    {
        println!("cargo::rustc-cfg=keeps_libc");
    }
}
