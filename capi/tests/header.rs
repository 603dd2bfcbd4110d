//! Compares `septa.h` with the Rust source, in both directions.
//!
//! Each exported Rust item is translated to the C declaration that it needs. The header must consist of exactly those,
//! including the names of parameters. Anything that this file does not understand counts as a difference.

use std::{collections::BTreeSet, fs, path::Path};

use septa_capi::ErrorKind;

const HEADER: &str = include_str!("../assets/capi/include/septa.h");
/// The parts of the header that declare nothing.
const FRAME: [&str; 4] = [
    "#ifndef SEPTA_H\n#define SEPTA_H\n",
    "#include <stddef.h>\n#include <stdint.h>\n",
    "#ifdef __cplusplus\nextern \"C\" {\n#endif\n",
    "#ifdef __cplusplus\n}\n#endif\n\n#endif\n",
];

fn source(path: &Path) -> String {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().map(|entry| source(&entry.unwrap().path())).collect();
    }
    let text = fs::read_to_string(path).unwrap();
    text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("//")).collect()
}

fn rust() -> String {
    source(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"))
}

/// Puts one space between all tokens.
fn normalised(code: &str) -> String {
    let spaced = "*(){}[],;=".chars().fold(code.to_owned(), |code, mark| code.replace(mark, &format!(" {mark} ")));
    spaced.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn declared(header: &str) -> BTreeSet<String> {
    let code: String = header.split("/*").map(|part| part.split_once("*/").map_or(part, |(_, code)| code)).collect();
    let code = FRAME.iter().fold(code, |code, part| code.replacen(part, "", 1));
    let (directives, lines): (Vec<_>, Vec<_>) = code.lines().partition(|line| line.starts_with('#'));
    let mut items: BTreeSet<_> = directives.iter().map(|line| normalised(line.trim_start_matches("#define"))).collect();
    let mut depth = 0;
    let ends_statement = |mark| {
        depth += i32::from(mark == '{') - i32::from(mark == '}');
        mark == ';' && depth == 0
    };
    for statement in lines.join(" ").split(ends_statement).map(normalised) {
        match statement.strip_prefix("enum {").and_then(|list| list.strip_suffix('}')) {
            Some(list) => items.extend(list.split(',').map(|constant| normalised(&constant.replace('=', "")))),
            None => items.extend([statement]),
        }
    }
    items.remove("");
    items
}

fn c_type(rust: &str) -> String {
    match rust.trim().split_once(' ') {
        Some(("*const", target)) if !target.starts_with('*') => format!("const {} *", c_type(target)),
        Some(("*mut", target)) => format!("{} *", c_type(target)),
        _ => match rust.trim() {
            "" => "void".to_owned(),
            "usize" => "size_t".to_owned(),
            "isize" => "ptrdiff_t".to_owned(),
            name @ ("u8" | "u16" | "u32" | "u64") => format!("uint{}_t", &name[1..]),
            name @ ("c_int" | "c_char" | "c_void") => name[2..].to_owned(),
            name @ ("septa_host" | "septa_event" | "septa_message") => name.to_owned(),
            other => format!("<no C type for {other}>"),
        },
    }
}

/// Translates a list of parameters or fields.
fn c_variables(list: &str) -> Vec<String> {
    let variable = |text: &str| {
        let (name, rust) = text.trim_start_matches("pub ").split_once(": ").unwrap();
        match rust.strip_prefix('[').and_then(|array| array.strip_suffix(']')?.split_once(';')) {
            Some((element, len)) => format!("{} {name}[{len}]", c_type(element)),
            None => format!("{} {name}", c_type(rust)),
        }
    };
    list.split(',').map(str::trim).filter(|text| !text.is_empty()).map(variable).collect()
}

fn c_function(rust: &str) -> Option<String> {
    let (name, rest) = rust.split_once("extern \"C\" fn ")?.1.split_once('(')?;
    let (parameters, result) = rest.split_once(')')?;
    let parameters = if parameters.is_empty() { "void".to_owned() } else { c_variables(parameters).join(",") };
    Some(format!("{} {name}({parameters})", c_type(&result.replace("->", ""))))
}

fn exported(rust: &str) -> BTreeSet<String> {
    let rust = rust.replace("#[cfg(feature = \"test-panic\")]\n#[unsafe(no_mangle)]", "");
    // The exit handler has a section, but no symbol.
    let rust = rust.replace("#[unsafe(link_section = \".fini_array.00101\")]", "");
    let between = |start, end| rust.split(start).skip(1).map(move |rest: &str| rest.split_once::<char>(end).unwrap().0);
    let mut items = vec!["typedef struct septa_host septa_host".to_owned()];
    // Every attribute that exports a symbol is an unsafe one.
    for item in between("#[unsafe(", '{') {
        items.push(item.strip_prefix("no_mangle").and_then(c_function).unwrap_or_else(|| item.to_owned()));
    }
    for item in between("#[repr(", '}') {
        items.push(match item.strip_prefix("C)]\npub struct ").and_then(|item| item.split_once('{')) {
            Some((name, fields)) => format!("typedef struct {name} {{ {}; }} {name}", c_variables(fields).join(";")),
            None => item.to_owned(),
        });
    }
    for item in between("const SEPTA_", ';') {
        let (name, value) = (item.split_once(':').unwrap().0, item.split_once("= ").unwrap().1);
        items.push(format!("SEPTA_{name} {}", value.trim_start_matches('c')));
    }
    items.iter().map(|item| normalised(item)).collect()
}

fn differences(header: &str, rust: &str) -> Vec<String> {
    let (declared, exported) = (declared(header), exported(rust));
    let side = |item| if declared.contains(item) { "septa.h" } else { "Rust" };
    declared.symmetric_difference(&exported).map(|item| format!("only in {}: {item}", side(item))).collect()
}

#[test]
fn the_header_declares_exactly_what_rust_exports() {
    let differences = differences(HEADER, &rust());
    assert!(differences.is_empty(), "{differences:#?}");
}

#[test]
fn each_kind_of_difference_is_found() {
    let rust = rust();
    for (old, new) in [
        ("uint16_t port", "uint32_t port"),
        ("const uint8_t *rest", "uint8_t *rest"),
        ("ptrdiff_t septa_read", "size_t septa_read"),
        ("uint64_t now, uint64_t socket", "uint64_t socket, uint64_t now"),
        ("const char *septa_version(void);", ""),
        ("void septa_free", "int septa_more(void);\nvoid septa_free"),
        ("uint64_t value;", "int64_t value;"),
        ("void *user;", ""),
        ("SEPTA_SEND = 3", "SEPTA_SEND = 6"),
        ("SEPTA_OK = 0,", "SEPTA_OK = 0, SEPTA_MORE,"),
        ("SEPTA_PEER_SIZE 64", "SEPTA_PEER_SIZE 65"),
        ("typedef struct septa_event", "#pragma pack(1)\ntypedef struct septa_event"),
    ] {
        assert!(!differences(&HEADER.replacen(old, new, 1), &rust).is_empty(), "{old} -> {new}");
    }
    for (old, new) in [
        ("code: *mut u32", "code: *mut u64"),
        ("-> isize", "-> c_int"),
        ("extern \"C\" fn septa_close", "fn septa_close"),
        ("#[unsafe(no_mangle)]\npub extern", "pub extern"),
        ("mod fork;", "#[unsafe(no_mangle)]\nextern \"C\" fn more() {}"),
        ("#[repr(C)]", ""),
        ("#[repr(C)]", "#[repr(C, packed)]"),
        ("pub value: u64,", "pub value: u64, more: u8,"),
        ("mod fork;", "pub const SEPTA_MORE: c_int = 1;"),
    ] {
        assert!(!differences(HEADER, &rust.replace(old, new)).is_empty(), "{old} -> {new}");
    }
}

#[test]
fn the_errors_are_the_kinds_of_the_safe_layer() {
    let errors = declared(HEADER).into_iter().filter(|item| item.contains(" -")).map(|item| item.replace('_', ""));
    let kinds = ErrorKind::ALL.iter().map(|kind| format!("SEPTA{kind:?} {}", *kind as i32).to_uppercase());
    assert_eq!(errors.collect::<BTreeSet<_>>(), kinds.collect());
}

#[test]
fn the_version_is_that_of_the_package() {
    for item in [
        concat!("SEPTA_VERSION \"", env!("CARGO_PKG_VERSION"), "\""),
        concat!("SEPTA_VERSION_MAJOR ", env!("CARGO_PKG_VERSION_MAJOR")),
        concat!("SEPTA_VERSION_MINOR ", env!("CARGO_PKG_VERSION_MINOR")),
        concat!("SEPTA_VERSION_PATCH ", env!("CARGO_PKG_VERSION_PATCH")),
    ] {
        assert!(declared(HEADER).contains(item), "septa.h lacks {item}");
    }
}
