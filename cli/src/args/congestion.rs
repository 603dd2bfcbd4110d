//! The value of `--congestion`.

use septa_core::connection::Congestion;

pub(crate) fn parse(text: &str) -> Result<Congestion, String> {
    let found = [Congestion::Bbr, Congestion::Cubic].into_iter().find(|known| known.name().eq_ignore_ascii_case(text));
    found.ok_or_else(|| "write bbr or cubic".to_owned())
}
