//! Merges the file, the environment and the flags, and collects their mistakes.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fmt::Display,
    net::IpAddr,
    path::{Path, PathBuf},
};

use super::{file, names};
use crate::{
    args::{NodeFlags, Setting},
    failure::Failure,
};

const PREFIX: &str = "SEPTA_";

/// The values of one setting in one layer.
struct Given {
    /// The flag, the variable, or the place in the file.
    origin: String,
    values: Vec<OsString>,
    /// The folder at which relative paths begin. Empty for the working directory.
    base: PathBuf,
}

/// The text of each setting, from the last layer that has it.
///
/// A value with a mistake reads as absent, and [`finish`](Self::finish) reports it.
#[derive(Default)]
pub(super) struct Layers {
    given: BTreeMap<&'static str, Given>,
    pub(super) mistakes: Vec<String>,
    /// Warnings about unknown variables. They are no mistakes, because other programs share the environment.
    pub(super) ignored: Vec<String>,
}

impl Layers {
    pub(super) fn read(flags: NodeFlags, variables: impl IntoIterator<Item = (OsString, OsString)>) -> Self {
        let mut layers = Self::default();
        for (name, value) in variables {
            layers.add_variable(&name.to_string_lossy(), value);
        }
        for (name, values) in flags.0 {
            layers.given.insert(name, Given { origin: format!("--{name}"), values, base: PathBuf::new() });
        }
        // The file is read last, because the other layers name it.
        if let Some((text, path)) = layers.path("config", |path| file::read(path).map(|text| (text, path.to_owned()))) {
            for file::Entry { name, origin, values } in file::parse(&path, &text, &mut layers.mistakes) {
                let base = path.parent().map(Path::to_owned).unwrap_or_default();
                layers.given.entry(name).or_insert(Given { origin, values, base });
            }
        }
        for (name, given) in &mut layers.given {
            if names::find(name).is_some_and(Setting::has_addresses) {
                given.values = given.values.iter().flat_map(split_list).collect();
            }
        }
        if layers.given.get("listen").is_some_and(|given| given.values.array_windows().any(is_host_and_port)) {
            layers.reject(
                "listen",
                "the port would be open on every interface; join it to its host, as in 127.0.0.1:4001",
            );
        }
        layers
    }

    fn add_variable(&mut self, variable: &str, value: OsString) {
        let Some(name) = variable.strip_prefix(PREFIX) else { return };
        let Some(setting) = names::find(name) else {
            // Kubernetes sets these for every service whose name begins with "septa".
            if !variable.contains("_PORT") && !variable.ends_with("_SERVICE_HOST") {
                let hint = names::hint(name, |name| format!("{PREFIX}{}", name.to_uppercase().replace('-', "_")));
                self.ignored.push(format!("{variable} is not a setting and is ignored; {hint}"));
            }
            return;
        };
        // A value from a file, such as a Kubernetes secret, often ends in a line break.
        let mut values: Vec<OsString> = match value.to_str() {
            Some(text) if setting.is_list => text.split([',', '\n']).map(|item| item.trim().into()).collect(),
            Some(text) => vec![text.trim().into()],
            None => vec![value],
        };
        // Templates leave a variable empty when they mean to leave it out.
        values.retain(|value| !value.is_empty());
        if values.is_empty() {
            return;
        }
        let given = Given { origin: variable.to_owned(), values, base: PathBuf::new() };
        if let Some(other) = self.given.insert(setting.name, given) {
            self.reject(setting.name, format_args!("{} is the same setting; remove one", other.origin));
        }
    }

    /// Whether any layer has the setting, even with a mistake.
    pub(super) fn has(&self, name: &str) -> bool {
        self.given.contains_key(name)
    }

    /// Records a mistake at the place where the setting was given, if it was.
    pub(super) fn reject(&mut self, name: &str, why: impl Display) {
        if let Some(given) = self.given.get(name) {
            self.mistakes.push(format!("{}: {why}", given.origin));
        }
    }

    /// Parses each value of a setting.
    pub(super) fn list<T>(&mut self, name: &str, parse: impl Fn(&str) -> Result<T, String>) -> Vec<T> {
        self.each(name, |value, _| {
            let text = value.to_str().ok_or("the value is not UTF-8 text")?;
            parse(text).map_err(|why| format!("cannot use \"{text}\": {why}"))
        })
    }

    /// Parses the only value of a setting.
    pub(super) fn one<T>(&mut self, name: &str, parse: impl Fn(&str) -> Result<T, String>) -> Option<T> {
        self.list(name, parse).pop()
    }

    pub(super) fn is_url(&self, name: &str) -> bool {
        self.given.get(name).is_some_and(|given| given.values.iter().any(|it| it.to_string_lossy().contains("://")))
    }

    /// Opens the path of a setting.
    pub(super) fn path<T>(&mut self, name: &str, open: impl Fn(&Path) -> Result<T, Failure>) -> Option<T> {
        let resolve = |path: &Path, base: &Path| match (path.strip_prefix("~"), env::home_dir()) {
            (Ok(rest), Some(home)) => home.join(rest),
            _ => base.join(path),
        };
        let open = |value: &OsString, base: &Path| {
            check_literal(&value.to_string_lossy())?;
            open(&resolve(value.as_ref(), base)).map_err(|why| why.to_string())
        };
        self.each(name, open).pop()
    }

    fn each<T>(&mut self, name: &str, parse: impl Fn(&OsString, &Path) -> Result<T, String>) -> Vec<T> {
        let Some(Given { origin, values, base }) = self.given.get(name) else { return Vec::new() };
        let mut reject = |why: String| self.mistakes.push(format!("{origin}: {why}"));
        if values.len() > 1 && names::find(name).is_some_and(|setting| !setting.is_list) {
            reject(format!("give one value, not {}", values.len()));
        }
        let parsed = values.iter().map(|value| {
            if value.is_empty() {
                Err("the value is empty; give one or leave it out".to_owned())
            } else {
                parse(value, base)
            }
        });
        parsed.filter_map(|value| value.map_err(&mut reject).ok()).collect()
    }

    /// Fails with all mistakes, if there are any.
    pub(super) fn finish(self) -> Result<(), Failure> {
        if self.mistakes.is_empty() { Ok(()) } else { Err(Failure::settings(self.mistakes)) }
    }
}

/// Refuses a location that was written for a shell. Docker's `--env-file` and Kubernetes pass such a value on as it is.
pub(super) fn check_literal(value: &str) -> Result<(), String> {
    let advice = if value.starts_with(['"', '\'']) {
        "remove the quotes"
    } else if value.contains(" #") || value.contains("\t#") {
        "put the comment on a line of its own"
    } else if value.starts_with('$') || value.contains("${") || value.contains("$(") {
        "write out the variable's value"
    } else {
        return Ok(());
    };
    // The name of a real folder can have `#` or `$`. One with a leading quote is left from an earlier mistake.
    if !value.starts_with(['"', '\'']) && Path::new(value).exists() {
        return Ok(());
    }
    Err(format!("the value would be taken literally; {advice}"))
}

/// Whether two items of a list are the halves of one address.
fn is_host_and_port([host, port]: &[OsString; 2]) -> bool {
    let is_host = |text: &str| text == "localhost" || text.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    is_host(&host.to_string_lossy()) && port.to_string_lossy().parse::<u16>().is_ok()
}

/// Splits a value at commas. A list without items stays whole, so that it is reported.
fn split_list(value: &OsString) -> Vec<OsString> {
    let items = value.to_str().unwrap_or_default().split([',', '\n']).map(str::trim).filter(|item| !item.is_empty());
    let items: Vec<_> = items.map(OsString::from).collect();
    if items.is_empty() { vec![value.clone()] } else { items }
}
