//! Errors as the user sees them.

use std::{borrow::Cow, fmt, path::Path};

use septa_core::hints::without_hint;

use crate::{escape, settings::advice, signals::Stop};

/// Maximum number of mistakes in the settings that are listed. A wrong file has one in each line.
const MAX_MISTAKES: usize = 100;

/// One line for the user: what failed and what to try.
#[derive(Debug)]
pub(crate) struct Failure {
    what: String,
    hint: Cow<'static, str>,
    kind: Kind,
    /// A name for the cause that stays the same in later releases.
    code: Cow<'static, str>,
    is_retriable: bool,
    /// A further line for each mistake in the settings.
    mistakes: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Failed,
    Usage,
    Missing,
    /// The output has no reader any more, so nothing is printed.
    Unread,
}

impl Failure {
    /// Something failed while running: exit code 1.
    pub(crate) fn new(what: impl fmt::Display, hint: impl Into<Cow<'static, str>>) -> Self {
        Self {
            what: advice(what),
            hint: advice(hint.into()).into(),
            kind: Kind::Failed,
            code: "failed".into(),
            is_retriable: false,
            mistakes: Vec::new(),
        }
    }

    /// Converts an error of a library, given its `hint()`.
    pub(crate) fn explain(error: impl fmt::Display, hint: Option<String>, default_hint: &str) -> Self {
        Self::new(without_hint(error, hint.as_deref()), hint.unwrap_or_else(|| default_hint.to_owned()))
    }

    /// Replaces the advice, for a caller that knows better what works.
    pub(crate) fn with_hint(self, hint: impl Into<Cow<'static, str>>) -> Self {
        Self { hint: hint.into(), ..self }
    }

    /// Sets the code, and whether the same command can succeed after a pause.
    pub(crate) fn with_code(self, (code, is_retriable): (impl Into<Cow<'static, str>>, bool)) -> Self {
        Self { code: code.into(), is_retriable, ..self }
    }

    /// Adds `options` to the command in the advice, if it recommends one of `commands`.
    pub(crate) fn with_options(self, commands: &[&str], options: &str) -> Self {
        let Some(command) = commands.iter().find(|command| self.hint.contains(**command)) else { return self };
        let hint = self.hint.replace(command, &format!("{command} {options}"));
        self.with_hint(hint)
    }

    /// An error that no input should cause.
    pub(crate) fn bug(error: impl fmt::Display) -> Self {
        Self::new(error, "report this as a bug in septa").with_code(("bug", false))
    }

    /// A file has a later version of its format.
    pub(crate) fn newer_format(path: &Path) -> Self {
        Self::new(format_args!("{} was written by a newer version of septa", path.display()), "update this one")
            .with_code(("newer_format", false))
    }

    /// The arguments are invalid: exit code 2.
    pub(crate) fn usage(what: impl fmt::Display) -> Self {
        Self { kind: Kind::Usage, ..Self::new(what, "see septa --help").with_code(("usage", false)) }
    }

    /// The settings of a node are invalid: exit code 2.
    pub(crate) fn settings(mistakes: Vec<String>) -> Self {
        let what =
            format!("the settings have {} mistake{}", mistakes.len(), if mistakes.len() == 1 { "" } else { "s" });
        let mistakes = mistakes.iter().take(MAX_MISTAKES).map(escape::excerpt).collect();
        Self { kind: Kind::Usage, mistakes, ..Self::new(what, "see septa node --help").with_code(("usage", false)) }
    }

    /// A key has no value: exit code 3.
    pub(crate) fn missing(what: impl fmt::Display, hint: &'static str) -> Self {
        Self { kind: Kind::Missing, ..Self::new(what, hint).with_code(("not_found", false)) }
    }

    /// The program was asked to end before it was done.
    pub(crate) fn stopped(by: Stop) -> Self {
        let kind = match by {
            Stop::Signal => Kind::Failed,
            Stop::ReaderGone => Kind::Unread,
        };
        Self { kind, ..Self::new("interrupted", "nothing else is wrong").with_code(("interrupted", true)) }
    }

    /// Whether the failure should be printed.
    pub(crate) fn is_printed(&self) -> bool {
        self.kind != Kind::Unread
    }

    /// The mistakes in the settings, if they are the cause.
    pub(crate) fn mistakes(&self) -> &[String] {
        &self.mistakes
    }

    /// The exit code of the process.
    pub(crate) fn exit_code(&self) -> u8 {
        match self.kind {
            Kind::Failed => 1,
            Kind::Usage => 2,
            Kind::Missing => 3,
            Kind::Unread => 0,
        }
    }

    /// Returns the failure as a JSON object.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        let mut json = serde_json::json!({ "ok": false, "error": self.what, "try": self.hint });
        (json["code"], json["retriable"]) = (self.code.as_ref().into(), self.is_retriable.into());
        if !self.mistakes.is_empty() {
            json["mistakes"] = self.mistakes.clone().into();
        }
        json
    }

    /// Reads a failure that a node has sent. `None` for any other object.
    #[cfg_attr(not(unix), allow(dead_code, reason = "only Unix has the control socket"))]
    pub(crate) fn from_json(json: &serde_json::Value) -> Option<Self> {
        let failure = Self::new(json["error"].as_str()?, json["try"].as_str()?.to_owned());
        let code = json["code"].as_str().unwrap_or("failed");
        let kind = if code == "not_found" { Kind::Missing } else { Kind::Failed };
        Some(Self { kind, ..failure.with_code((code.to_owned(), json["retriable"] == true)) })
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.what, self.hint)
    }
}
