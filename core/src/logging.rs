//! Log events for all of Septa's crates. Not a public interface.
//!
//! Events go through [`log!`](crate::log), so that no caller can forget to escape a peer's text.

use core::fmt::{self, Display, Write};

#[cfg(feature = "tracing")]
pub use tracing;

/// Emits an event of `tracing`: `log!(WARN, "limit reached", limit = name)`. Each value must implement `Display`.
///
/// The values are evaluated only if a subscriber wants the event, so they must have no side effects. An event that a
/// stranger can cause at will has the level `DEBUG`. Never log a key or a payload, and never log for each message.
#[cfg(feature = "tracing")]
#[macro_export]
macro_rules! log {
    ($level:ident, $message:literal $(, $field:ident = $value:expr)* $(,)?) => {{
        $crate::logging::tracing::event!(
            $crate::logging::tracing::Level::$level,
            { $($field = %$crate::logging::Escaped(&$value)),* },
            $message
        );
    }};
}

/// Without the feature `tracing`, only checks the types of the values.
#[cfg(not(feature = "tracing"))]
#[macro_export]
macro_rules! log {
    ($level:ident, $message:literal $(, $field:ident = $value:expr)* $(,)?) => {{
        // Otherwise, branches that differ only in their messages would be the same to clippy.
        let _ = $message;
        $(if false {
            let _ = $crate::logging::Escaped(&$value);
        })*
    }};
}

/// Displays a value with unprintable characters escaped, so that a peer cannot forge a line or control a terminal.
pub struct Escaped<'a>(pub &'a dyn Display);

impl Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaping(f), "{}", self.0)
    }
}

struct Escaping<W>(W);

impl<W: Write> Write for Escaping<W> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.chars().try_for_each(|character| match character {
            '\'' | '"' | '\\' => self.0.write_char(character),
            _ => write!(self.0, "{}", character.escape_debug()),
        })
    }
}

/// Displays a peer that may not be authenticated yet.
pub(crate) fn or_unknown(peer: Option<&crate::PeerId>) -> &dyn Display {
    match peer {
        Some(peer) => peer,
        None => &"unknown",
    }
}
