//! `septa.toml`, which describes the package in its folder.

use std::path::Path;

use septa_driver::registry::{Label, MAX_LABELS, Name, Spec, Version};
use serde::{Deserialize, Deserializer, de::Error};

use super::{Crate, Text, toml_file};
use crate::{args, escape, failure::Failure, small_file};

/// Maximum length of the file, in bytes.
const MAX_LEN: usize = 64 << 10;

/// The defaults for the flags of `septa publish`.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Manifest {
    pub(crate) name: Option<Text<Name>>,
    #[serde(deserialize_with = "version")]
    pub(crate) version: Option<Version>,
    pub(crate) description: String,
    #[serde(alias = "keywords")]
    pub(crate) words: Vec<String>,
    pub(crate) categories: Vec<Text<Label>>,
    pub(crate) tags: Vec<Text<Label>>,
    #[serde(alias = "dependencies")]
    pub(crate) needs: Vec<Text<Spec>>,
}

impl Manifest {
    /// Reads the manifest of a package. It is empty if there is none.
    pub(crate) fn of(package: &Path) -> Result<Self, Failure> {
        // Any case counts, so that a folder has the same dependencies on every system.
        let entries = package.read_dir().into_iter().flatten().flatten();
        let mut files = entries.filter(|file| file.file_name().eq_ignore_ascii_case("septa.toml"));
        let Some(file) = files.next() else { return Ok(Self::default()) };
        if let Some(other) = files.next() {
            let what = format!("both {} and {} describe the package", file.path().display(), other.path().display());
            return Err(Failure::new(what, "rename or delete one"));
        }
        // A named pipe would block for ever.
        if !file.path().is_file() {
            return Err(Failure::new(format_args!("{} is no file", file.path().display()), "replace it with one"));
        }
        let hint = r#"its lines look like version = "1.2.0" and needs = ["bob/json@1.4"]"#;
        toml_file::parse(&file.path(), &small_file::read_text(&file.path(), MAX_LEN)?, MAX_LEN, hint)
    }

    /// Takes the defaults from a crate. Its dependencies are left to cargo.
    ///
    /// Cargo packages any text, so the texts are cut to fit a release, and those that are no labels are left out.
    pub(crate) fn of_crate(packed: &Crate) -> Self {
        let cut = |text: &str, len| text.replace(escape::is_control, " ").chars().take(len).collect();
        let labels = |texts: &[String]| texts.iter().flat_map(|text| text.parse()).map(Text).take(MAX_LABELS).collect();
        Self {
            name: Some(Text(Name::of_crate(packed.name()))),
            version: Some(packed.version().clone()),
            description: cut(packed.description(), 1000),
            words: packed.keywords().iter().take(16).map(|word| cut(word, 32)).collect(),
            categories: labels(packed.categories()),
            tags: labels(packed.keywords()),
            needs: Vec::new(),
        }
    }

    /// Returns the fields of which [`of_crate`](Self::of_crate) has left out a part.
    pub(crate) fn shortened_fields(&self, packed: &Crate) -> Vec<&'static str> {
        let fields = [
            ("description", self.description.chars().count() < packed.description().chars().count()),
            ("categories", self.categories.len() < packed.categories().len()),
            ("keywords", self.tags.len() < packed.keywords().len()),
        ];
        fields.into_iter().filter_map(|(name, is_shortened)| is_shortened.then_some(name)).collect()
    }
}

fn version<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Version>, D::Error> {
    args::version(&String::deserialize(deserializer)?).map(Some).map_err(D::Error::custom)
}
