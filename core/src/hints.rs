//! The advice in the texts of errors, for programs that show it apart from the cause.

use alloc::string::{String, ToString};
use core::fmt::Display;

/// Returns the text of an error without its `hint()`. A text that does not end in the hint is returned whole.
pub fn without_hint(error: impl Display, hint: Option<&str>) -> String {
    let text = error.to_string();
    let Some(hint) = hint else { return text };

    for (before, after) in [("; ", ""), (": ", ""), (" (", ")")] {
        if let Some(cause) = text.strip_suffix(&[before, hint, after].concat()) {
            return cause.into();
        }
    }
    text
}

/// Returns the advice of a cause that public types hold as a plain text, in the form "cause; advice".
pub fn hint_in(text: &str) -> Option<&str> {
    let (_, hint) = text.rsplit_once("; ")?;
    // A quoted path can have a semicolon, too.
    (!hint.contains('"')).then_some(hint)
}

/// Implements `hint` from a table that maps variants to their advice. Their texts insert it with `self.advice()`.
#[macro_export]
macro_rules! error_hints {
    ($type:ident $(<$parameter:ident>)? { $($pattern:pat $(if $guard:expr)? => $hint:expr),* $(,)? }) => {
        const _: () = {
            extern crate alloc;

            impl $(<$parameter>)? $type $(<$parameter>)? {
                /// Returns what to try or check, if that is known. The error's text includes it.
                ///
                /// It is meant for people, and its wording can change in any release.
                #[allow(unreachable_patterns, clippy::match_single_binding, reason = "depends on the table")]
                pub fn hint(&self) -> Option<alloc::string::String> {
                    match self {
                        $($pattern $(if $guard)? => Some(alloc::string::ToString::to_string(&$hint)),)*
                        _ => None,
                    }
                }

                #[allow(dead_code, reason = "some errors only pass on the hints of others")]
                fn advice(&self) -> alloc::string::String {
                    self.hint().unwrap_or_default()
                }
            }
        };
    };
}
