//! Compiles the calls of the target `c_calls`.

const SOURCES: &str = "../capi/tests/misuse";
const INCLUDE: &str = "../capi/assets/capi/include";

fn main() {
    println!("cargo::rerun-if-changed={SOURCES}");
    println!("cargo::rerun-if-changed={INCLUDE}");
    let files = ["arguments.c", "calls.c", "world.c"].map(|file| format!("{SOURCES}/{file}"));
    cc::Build::new().std("c23").include(INCLUDE).files(files).compile("misuse");
}
