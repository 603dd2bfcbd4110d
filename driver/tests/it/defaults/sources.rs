//! Finds configuration structs and the docs of their settings in the sources. Relies on the layout of rustfmt.

use std::{fs, path::Path};

/// A public struct that configures something.
pub(super) struct Documented {
    /// The path of its definition, as [`std::any::type_name`] returns it.
    pub(super) path: String,
    /// The name and the doc comment of each public field and each setter.
    pub(super) settings: Vec<(String, String)>,
}

/// Returns the configuration structs of core, mesh, cluster, nat, driver and simulator.
pub(super) fn of_workspace() -> Vec<Documented> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let of_crate =
        |name: &str| of_directory(&root.join(name).join("src"), &format!("septa_{}", name.replace('/', "_")));
    ["core", "mesh", "cluster", "nat", "driver", "sim", "sim/engine"].into_iter().flat_map(of_crate).collect()
}

fn of_directory(directory: &Path, parent: &str) -> Vec<Documented> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let module = match path.file_stem().unwrap().to_str().unwrap() {
            // The builder in `wire` builds frames.
            "tests" | "wire" => continue,
            "lib" | "mod" => parent.to_owned(),
            name => format!("{parent}::{name}"),
        };
        if path.is_dir() {
            found.extend(of_directory(&path, &module));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.extend(of_file(&fs::read_to_string(path).unwrap(), &module));
        }
    }
    found
}

/// Returns the structs that are named like a configuration, or have public fields and a stated or handwritten default.
pub(super) fn of_file(source: &str, module: &str) -> Vec<Documented> {
    let mut found = Vec::new();
    for line in source.lines().filter(|line| line.ends_with('{')) {
        let Some(name) = line.strip_prefix("pub struct ").map(identifier) else { continue };
        let mut settings = members(source, line, |line| line.strip_prefix("pub "));
        let is_named = ["Builder", "Config", "Limits", "Options", "Settings"].iter().any(|end| name.ends_with(end));
        let has_default = source.contains(&format!("impl Default for {name} "));
        if is_named || settings.iter().any(|(_, doc)| has_default || doc.contains("Default: ")) {
            let mut setters = members(source, &format!("impl {name} {{"), |line| {
                line.strip_prefix("pub fn ").filter(|rest| rest.contains("self,") && rest.ends_with("-> Self {"))
            });
            setters.retain(|(setter, _)| settings.iter().all(|(field, _)| field != setter));
            settings.extend(setters);
            found.push(Documented { path: format!("{module}::{name}"), settings });
        }
    }
    found
}

/// Returns the name and the doc of each line that `select` accepts, in the blocks that start with the line `head`.
fn members(source: &str, head: &str, select: fn(&str) -> Option<&str>) -> Vec<(String, String)> {
    let (mut members, mut doc, mut is_inside) = (Vec::new(), Vec::new(), false);
    for line in source.lines() {
        is_inside = line == head || (is_inside && line != "}");
        let member = line.strip_prefix("    ").filter(|_| is_inside).unwrap_or_default();
        if let Some(text) = member.strip_prefix("///") {
            doc.push(text.trim());
        } else if !member.starts_with("#[") {
            members.extend(select(member).map(|rest| (identifier(rest).to_owned(), doc.join(" "))));
            doc.clear();
        }
    }
    members
}

fn identifier(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap()
}
