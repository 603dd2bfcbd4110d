//! Draws the results as SVG.

mod bars;
mod curves;
mod svg;

pub(crate) use bars::race;
pub(crate) use curves::scale;

use crate::variant::Variant;

/// Returns the style class of a variant: Septa stands out, and bounds recede.
fn class(variant: Variant) -> &'static str {
    match variant {
        Variant::Septa => "ours",
        _ if variant.is_septa() => "ours-too",
        Variant::NoiseLoop | Variant::Tcp => "bound",
        _ => "rival",
    }
}
