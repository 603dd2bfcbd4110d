//! Writes each program of the README to a file, which tests/it/readme.rs includes.

use std::{env, error::Error, fs, path::Path};

const README: &str = "../README.md";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={README}");
    let readme = fs::read_to_string(README)?;
    let folder = env::var("OUT_DIR")?;

    let programs: Vec<_> = readme.split("```").filter_map(|block| block.strip_prefix("rust")).collect();
    let names = ["echo.rs", "simulated.rs", "fuzzed.rs"];
    assert_eq!(programs.len(), names.len(), "each program of the README needs a test");

    for (name, program) in names.into_iter().zip(programs) {
        fs::write(Path::new(&folder).join(name), program)?;
    }
    Ok(())
}
