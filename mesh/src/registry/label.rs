//! The categories and tags of a release, and the filter of a search.
//!
//! They travel among the words of a release, so followers that know no labels pass them on and can search for them.

use alloc::{format, string::String, vec::Vec};
use core::{fmt, str::FromStr};

use super::{Package, ParseError, PublishError, Release, record::is_control};

/// Maximum number of categories of a release, and of its tags. Stops a release from claiming every label.
pub const MAX_LABELS: usize = 16;
/// Maximum length of a [`Label`], in bytes.
pub const MAX_LABEL_LEN: usize = 64;

const CATEGORY: &str = "category:";
const TAG: &str = "tag:";

/// A category or a tag, such as `web-programming::http-client` or `json`. Safe to print.
///
/// Parsing lowers the case, and joins words with `-`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Label(String);

/// The labels that a release needs to be found. The default lets every release pass.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
#[must_use]
pub struct Filter {
    categories: Vec<Label>,
    tags: Vec<Label>,
}

impl Label {
    /// The label as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether one of the [words](Release::words) of a release stands for a category or a tag.
    pub fn is_in(word: &str) -> bool {
        label_in(word, CATEGORY).or(label_in(word, TAG)).is_some()
    }
}

impl FromStr for Label {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let label = Vec::from_iter(text.split_whitespace()).join("-").to_lowercase();
        let is_valid = (1..=MAX_LABEL_LEN).contains(&label.len()) && !label.contains(|c| c == ',' || is_control(c));
        is_valid.then_some(Self(label)).ok_or(ParseError::Label)
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl Filter {
    /// Requires a category, or one below it: `web` also stands for `web::http`.
    pub fn category(mut self, category: Label) -> Self {
        self.categories.push(category);
        self
    }

    /// Requires a tag.
    pub fn tag(mut self, tag: Label) -> Self {
        self.tags.push(tag);
        self
    }

    /// Whether the release has all required labels.
    pub fn accepts(&self, release: &Release) -> bool {
        let is_within = |category: &str, wanted: &Label| {
            category.strip_prefix(wanted.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
        };
        self.categories.iter().all(|wanted| release.categories().any(|category| is_within(category, wanted)))
            && self.tags.iter().all(|wanted| release.tags().any(|tag| tag == wanted.as_str()))
    }
}

impl Package {
    /// Adds a category, as the word `category:LABEL`. A release can have [`MAX_LABELS`].
    #[must_use]
    pub fn category(self, category: Label) -> Self {
        self.with_word(format!("{CATEGORY}{category}"))
    }

    /// Adds a tag, as the word `tag:LABEL`. A release can have [`MAX_LABELS`].
    #[must_use]
    pub fn tag(self, tag: Label) -> Self {
        self.with_word(format!("{TAG}{tag}"))
    }

    fn with_word(mut self, word: String) -> Self {
        if !self.words.contains(&word) {
            self.words.push(word);
        }
        self
    }

    pub(super) fn check_labels(&self) -> Result<(), PublishError> {
        let fits = [CATEGORY, TAG].iter().all(|kind| labels(&self.words, kind).count() <= MAX_LABELS);
        fits.then_some(()).ok_or(PublishError::TooManyLabels)
    }
}

impl Release {
    /// The categories, at most [`MAX_LABELS`].
    pub fn categories(&self) -> impl Iterator<Item = &str> {
        labels(&self.words, CATEGORY).take(MAX_LABELS)
    }

    /// The tags, at most [`MAX_LABELS`].
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        labels(&self.words, TAG).take(MAX_LABELS)
    }
}

fn labels<'a>(words: &'a [String], kind: &'static str) -> impl Iterator<Item = &'a str> {
    words.iter().filter_map(move |word| label_in(word, kind))
}

fn label_in<'a>(word: &'a str, kind: &str) -> Option<&'a str> {
    word.strip_prefix(kind).filter(|label| (1..=MAX_LABEL_LEN).contains(&label.len()))
}
