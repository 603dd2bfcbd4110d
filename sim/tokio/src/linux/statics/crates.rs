//! Tells the crates of the user from their dependencies.

use std::{collections::BTreeSet, env, fs, sync::LazyLock};

static OWN: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let mut crates = local_crates(&lock_file().unwrap_or_default());
    crates.extend(crate_of_test());
    crates
});

pub(super) fn prepare() {
    LazyLock::force(&OWN);
}

/// Whether the item with this path belongs to the test, its workspace or a dependency by path.
pub(super) fn is_own(path: &[&str]) -> bool {
    match path {
        [env!("CARGO_CRATE_NAME"), modules @ ..] => modules.contains(&"tests"),
        [name, ..] => OWN.contains(*name),
        [] => false,
    }
}

/// Cargo names a test program after its crate, with a hash at the end.
fn crate_of_test() -> Option<String> {
    let program = env::current_exe().ok()?;
    let name = program.file_name()?.to_str()?;
    let name = match name.rsplit_once('-') {
        Some((name, hash)) if u64::from_str_radix(hash, 16).is_ok() => name,
        _ => name,
    };
    Some(name.replace('-', "_"))
}

/// Cargo and nextest run a test in the folder of its package.
fn lock_file() -> Option<String> {
    env::current_dir().ok()?.ancestors().find_map(|folder| fs::read_to_string(folder.join("Cargo.lock")).ok())
}

/// Returns the packages that come from neither a registry nor Git, other than those of Septa.
fn local_crates(lock_file: &str) -> BTreeSet<String> {
    let local = lock_file.split("[[package]]").filter(|package| !package.contains("\nsource = "));
    let names = local.filter_map(|package| package.lines().find_map(|line| line.strip_prefix("name = ")));
    let crates = names.map(|name| name.trim_matches('"').replace('-', "_"));
    crates.filter(|name| name.split('_').next() != Some("septa")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_test_and_its_workspace_are_told_from_dependencies() {
        assert_eq!(crate_of_test().unwrap(), "septa_sim_tokio");
        assert!(lock_file().unwrap().contains("septa-sim-tokio"));
        let lock_file = "[[package]]\nname = \"my-app\"\n\n[[package]]\nname = \"log\"\nsource = \"registry\"\n";
        assert_eq!(local_crates(lock_file), BTreeSet::from(["my_app".to_owned()]));
        assert!(!is_own(&["tokio", "NEXT_ID"]));
        assert!(!is_own(&["septa_driver", "SIMULATOR"]));
    }
}
