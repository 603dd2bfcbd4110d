//! The command line.

use std::{env, path::PathBuf};

pub(crate) const USAGE: &str =
    "usage: benches/mesh/run [--only content|dht|values|search] [--rounds N] [--dir FOLDER] [--smoke]";

pub(crate) struct Options {
    only: Option<String>,
    /// Rounds of `content`.
    pub(crate) rounds: usize,
    /// The folder for the files of `content`.
    pub(crate) dir: PathBuf,
    /// Whether to run everything once and small.
    pub(crate) smoke: bool,
}

impl Options {
    pub(crate) fn parse(arguments: &[&str]) -> Option<Self> {
        let mut options = Self { only: None, rounds: 5, dir: env::temp_dir(), smoke: false };
        let mut words = arguments.iter().copied();
        while let Some(option) = words.next() {
            match option {
                "--only" => {
                    options.only =
                        Some(words.next().filter(|name| ["content", "dht", "values", "search"].contains(name))?.into());
                }
                "--rounds" => options.rounds = words.next()?.parse().ok().filter(|rounds| *rounds > 0)?,
                "--dir" => options.dir = words.next()?.into(),
                "--smoke" => (options.rounds, options.smoke) = (1, true),
                _ => return None,
            }
        }
        Some(options)
    }

    pub(crate) fn wants(&self, race: &str) -> bool {
        self.only.as_ref().is_none_or(|only| only == race)
    }
}
