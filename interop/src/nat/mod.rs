//! Nodes on the hosts of `lab/run` that are controlled line by line. `README.md` lists their options and commands.

pub mod rust;
pub mod septa;

/// The options of a node.
#[derive(Debug)]
pub struct Options {
    is_relay: bool,
    is_unlimited: bool,
    punches: bool,
    relays: Vec<String>,
}

impl Options {
    /// Reads the arguments after `nat`.
    pub fn new(words: &[String]) -> Self {
        let has = |option| words.iter().any(|word| word == option);
        let relays = words.iter().filter(|word| word.starts_with('/')).cloned().collect();
        Self { is_relay: has("relay"), is_unlimited: has("unlimited"), punches: !has("no-punch"), relays }
    }
}
