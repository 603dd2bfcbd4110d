//! Refuses TOML that is too costly to parse.
//!
//! The parser builds the whole document. Two bytes of a dotted key cost it a table of a kilobyte and a level of
//! recursion, so a limit on the length bounds neither memory nor the stack.

use toml_parser::{Source, lexer::TokenKind};

/// Maximum nesting of tables and arrays. Stops a stack overflow.
const MAX_DEPTH: usize = 32;
/// A file can have one table or array for this many bytes of its maximum length.
const BYTES_PER_TABLE: usize = 64;
/// A file can have one key, value or punctuation mark for this many bytes of its maximum length.
const BYTES_PER_TOKEN: usize = 4;

/// Checks the text of a file that can have `max_len` bytes. An error has the offset at which a limit is exceeded.
pub(crate) fn check(text: &str, max_len: usize) -> Result<(), (usize, String)> {
    let (max_tables, max_tokens) = (max_len / BYTES_PER_TABLE, max_len / BYTES_PER_TOKEN);
    let (mut tables, mut tokens, mut depth) = (0, 0, 0);
    // The token that closes each open bracket, and the depth inside it.
    let mut open = Vec::new();
    for token in Source::new(text).lex() {
        let kind = token.kind();
        if matches!(kind, TokenKind::Dot | TokenKind::LeftCurlyBracket | TokenKind::LeftSquareBracket) {
            (tables, depth) = (tables + 1, depth + 1);
        }
        match kind {
            TokenKind::LeftCurlyBracket => open.push((TokenKind::RightCurlyBracket, depth)),
            TokenKind::LeftSquareBracket => open.push((TokenKind::RightSquareBracket, depth)),
            TokenKind::Comma => depth = open.last().map_or(0, |(_, inside)| *inside),
            TokenKind::Newline if open.is_empty() => depth = 0,
            _ => depth = open.pop_if(|(closing, _)| *closing == kind).map_or(depth, |(_, inside)| inside - 1),
        }
        tokens += usize::from(!matches!(kind, TokenKind::Whitespace | TokenKind::Newline | TokenKind::Eof));
        for (count, max, what) in [
            (depth, MAX_DEPTH, "levels of nesting"),
            (tables, max_tables, "tables and arrays"),
            (tokens, max_tokens, "keys, values and punctuation marks"),
        ] {
            if count > max {
                return Err((token.span().start(), format!("it has more than {max} {what}")));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_holds_at_its_bound_and_is_named() {
        type Text = fn(usize) -> String;
        let limits: [(Text, _, _); 5] = [
            (|count| format!("{}a = 1\nb.b = 1", "a.".repeat(count)), 32, "levels"),
            (|count| format!("a = [{{b.b = 1}}, {}", "{a =\n".repeat(count - 1)), 32, "levels"),
            (|count| "a.a = '[{.' # [{.\n".repeat(count), 100, "tables"),
            (|count| format!("a = [{}]", "{},".repeat(count - 1)), 100, "tables"),
            (|count| "1 \n".repeat(count), 1600, "keys"),
        ];
        for (text, max, name) in limits {
            assert_eq!(check(&text(max), 6400), Ok(()));
            let (_, why) = check(&text(max + 1), 6400).unwrap_err();
            assert!(why.contains(&format!("more than {max} {name}")), "{why}");
        }
    }

    #[test]
    fn a_bracket_that_is_not_closed_is_left_to_the_parser() {
        assert_eq!(check(&format!("needs = [\n{}", "[[package]]\nsize = 1\n".repeat(40)), 6400), Ok(()));
    }
}
