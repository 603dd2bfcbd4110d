//! Reads OpenSSH's file of authorized keys.

use std::collections::BTreeSet;

use ssh_key::{PublicKey, public::KeyData};

const TYPES: [&str; 5] =
    ["ssh-ed25519", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521", "ssh-rsa"];

/// `cat` leaves that of each file at the start of its line.
const BOM: char = '\u{feff}';

/// The contents of a file. Its texts never quote it, because it could be a private key.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct AuthorizedKeys {
    pub(super) keys: BTreeSet<KeyData>,
    /// The first line that is wrong.
    pub(super) mistake: Option<String>,
    /// The first line with a key of another type. It admits no one, so the others stay valid.
    pub(super) skipped: Option<String>,
}

impl AuthorizedKeys {
    pub(super) fn parse(text: &str) -> Self {
        let mut file = Self::default();
        let lines = (1_usize..).zip(text.lines().map(|line| line.trim_start_matches(BOM).trim()));
        for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
            match key_of(line) {
                Ok(Some(key)) => _ = file.keys.insert(key),
                Ok(None) => _ = file.skipped.get_or_insert(format!("line {number} is no Ed25519, ECDSA or RSA key")),
                Err(mistake) => _ = file.mistake.get_or_insert(format!("line {number} {mistake}")),
            }
        }
        file
    }

    pub(super) fn admits(&self, key: &KeyData) -> bool {
        self.mistake.is_none() && self.keys.contains(key)
    }
}

/// Returns `None` for a key of another type.
fn key_of(line: &str) -> Result<Option<KeyData>, &'static str> {
    let is_type = |word: &str| ["ssh-", "ecdsa-", "sk-"].iter().any(|start| word.starts_with(start));
    if line.starts_with("----") {
        return Err(match line {
            _ if line.contains("PRIVATE") => "is no public key, but the start of a private one",
            _ if line.contains("SSH2") => "is no public key in OpenSSH's format; convert it with ssh-keygen -i -f KEY",
            _ if line.contains("RSA") => {
                "is no public key in OpenSSH's format; convert it with ssh-keygen -i -m PEM -f KEY"
            }
            _ => "is no public key in OpenSSH's format; convert it with ssh-keygen -i -m PKCS8 -f KEY",
        });
    }
    let mut words = split_unquoted(line, char::is_whitespace).filter(|word| !word.is_empty());
    let options = words.next().filter(|word| !is_type(word)).unwrap_or_default();
    // A comment can have a single quote mark.
    let mut words = line[options.len()..].split_whitespace();
    if !options.is_empty() && !split_unquoted(options, |it| it == ',').all(is_harmless) {
        let is_key = words.any(is_type);
        return Err(if is_key {
            "has an option other than restrict and the like, which cannot be enforced"
        } else {
            "is no public key"
        });
    }
    let key = words.next().filter(|word| is_type(word)).zip(words.next());
    match key {
        // The data of every key begins with the length of its type. In a comment, it admits no one.
        Some(_) if words.any(|word| word.starts_with("AAAA") && word.len() > 60) => {
            Err("has two keys; put a line break before the second")
        }
        Some((kind, data)) if TYPES.contains(&kind) => PublicKey::from_openssh(&format!("{kind} {data}"))
            .map(|key| Some(key.key_data().clone()))
            .map_err(|_| "has a damaged or incomplete key"),
        Some(_) => Ok(None),
        None => Err("is no public key"),
    }
}

/// Whether an option only concerns what no guest can do anyway. Ignoring another, such as `from=`, would admit too many.
fn is_harmless(option: &str) -> bool {
    const FLAGS: [&str; 6] = ["restrict", "pty", "agent-forwarding", "port-forwarding", "x11-forwarding", "user-rc"];
    const WITH_VALUES: [&str; 4] = ["environment", "permitlisten", "permitopen", "tunnel"];

    let option = option.to_ascii_lowercase();
    match option.split_once('=') {
        Some((name, value)) => WITH_VALUES.contains(&name) && value.starts_with('"') && value.ends_with('"'),
        None => FLAGS.contains(&option.as_str()) || option.starts_with("no-") && !option.contains('"'),
    }
}

/// Splits at the separators that are not between double quotes.
fn split_unquoted(text: &str, is_separator: fn(char) -> bool) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let mut previous = ' ';
    text.split(move |character| {
        is_quoted ^= character == '"' && previous != '\\';
        previous = character;
        !is_quoted && is_separator(character)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";

    #[test]
    fn harmless_options_comments_and_other_types_are_taken() {
        let tabbed = KEY.replace(' ', "\t ");
        let text = format!("# team\n\n sk-ssh-ed25519@openssh.com AAAA\n{BOM}restrict,No-Pty {tabbed} Ann from=x\n");
        let file = AuthorizedKeys::parse(&text);
        assert!(file.admits(file.keys.first().unwrap()));
        assert_eq!(file.skipped.unwrap(), "line 3 is no Ed25519, ECDSA or RSA key");
    }

    #[test]
    fn options_that_allow_or_limit_what_no_guest_can_do_are_taken() {
        for options in ["restrict,pty", "X11-forwarding,user-rc", r#"permitopen="a:1",environment="A=b, \"c\" d""#] {
            let file = AuthorizedKeys::parse(&format!("{options} {KEY} the 13\" laptop"));
            assert!(file.keys.len() == 1 && file.mistake.is_none(), "{options}");
        }
    }

    #[test]
    fn one_wrong_line_admits_no_one() {
        for (line, mistake) in [
            (format!("from=\"10.0.0.1\" {KEY}"), "has an option"),
            (format!("no-pty,command=\"a b\" {KEY}"), "has an option"),
            (format!("expiry-time=\"20200101\" {KEY}"), "has an option"),
            (format!("environment=\"A=b\",from=\"10.0.0.1\" {KEY}"), "has an option"),
            (format!("environment=\"A=b {KEY}"), "is no public key"),
            (format!("cert-authority {KEY}"), "has an option"),
            (KEY[..KEY.len() - 4].to_owned(), "has a damaged"),
            (format!("{KEY} ann@home{KEY} bob@work"), "has two keys"),
            ("---- BEGIN SSH2 PUBLIC KEY ----".to_owned(), "is no public key in OpenSSH's format"),
            ("-----BEGIN OPENSSH PRIVATE KEY-----".to_owned(), "is no public key"),
        ] {
            let file = AuthorizedKeys::parse(&format!("{KEY}\n{line}"));
            assert!(!file.admits(file.keys.first().unwrap()));
            assert!(file.mistake.unwrap().starts_with(&format!("line 2 {mistake}")), "{line}");
        }
    }
}
