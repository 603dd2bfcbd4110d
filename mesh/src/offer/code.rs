//! The code that one person reads to another.

use core::{
    fmt::{self, Write},
    str::FromStr,
};

use septa_core::{
    Seed,
    group::{Group, Key},
};
use sha2::Sha256;

/// Crockford's base 32, which has no two characters that look alike.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
const LEN: usize = 10;
/// Any peer that connects gets a proof, against which it can try codes offline. Each try costs this many rounds.
const ROUNDS: u32 = 100_000;
/// The name of the group, and the salt.
const CONTEXT: &str = "septa send v1";

/// 50 random bits, written like `k7f3q-9qmx2`. Anyone who has them can receive the offer, or pose as its sender.
///
/// Parsing ignores case, spaces and punctuation. It reads `o` as 0, `i` and `l` as 1, and `u` as `v`.
#[derive(Clone, PartialEq, Eq)]
pub struct Code([u8; LEN]);

/// Why a text is no [`Code`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidCode {
    /// It has this many letters and digits.
    #[error("a code has {LEN} letters and digits, such as k7f3q-9qmx2, and this has {0}")]
    Length(usize),
    /// It has a character of another script, or of a path or an address.
    #[error("a code has no {0:?}; {advice}", advice = self.advice())]
    Character(char),
}

septa_core::error_hints!(InvalidCode {
    Self::Character(_) => "it looks like k7f3q-9qmx2",
});

impl Code {
    /// Creates a new code.
    pub fn generate(mut seed: Seed) -> Self {
        let mut random = [0; LEN];
        seed.secret_stream().fill(&mut random);
        Self(random.map(|byte| ALPHABET.get(usize::from(byte % 32)).copied().unwrap_or(b'0')))
    }

    /// Returns the group of the code's holders. Slow on purpose: it runs 100,000 rounds of PBKDF2-HMAC-SHA-256.
    pub fn group(&self) -> Group {
        let key = pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(&self.0, CONTEXT.as_bytes(), ROUNDS);
        Group::new(CONTEXT, Key::from_bytes(key))
    }
}

impl FromStr for Code {
    type Err = InvalidCode;

    fn from_str(text: &str) -> Result<Self, InvalidCode> {
        let mut code = [0; LEN];
        let mut len = 0_usize;
        for typed in text.chars().filter(|typed| typed.is_alphanumeric() || matches!(typed, '/' | ':')) {
            let meant = match typed.to_ascii_lowercase() {
                'o' => '0',
                'i' | 'l' => '1',
                'u' => 'v',
                other => other,
            };
            let digit = ALPHABET.iter().find(|digit| char::from(**digit) == meant);
            let digit = digit.ok_or(InvalidCode::Character(typed))?;

            if let Some(place) = code.get_mut(len) {
                *place = *digit;
            }
            len = len.saturating_add(1);
        }
        if len == LEN { Ok(Self(code)) } else { Err(InvalidCode::Length(len)) }
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, second) = self.0.split_at(LEN / 2);
        first.iter().chain(b"-").chain(second).try_for_each(|digit| f.write_char(char::from(*digit)))
    }
}

impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Code(..)")
    }
}
