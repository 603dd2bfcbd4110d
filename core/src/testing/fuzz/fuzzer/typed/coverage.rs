//! Tracks the variants and fields that no request has had yet.

use alloc::{collections::BTreeSet, format, string::String, vec::Vec};

use super::{
    codec::Codec,
    solver::UNKNOWN,
    tree::{Hint, Names, Tree},
};

#[derive(Clone, Default)]
pub(super) struct Untested {
    /// Each with all variants of its enum, since two enums can share a name.
    pub(super) variants: BTreeSet<(Names, &'static str)>,
    /// Serde does not reveal the names of untagged variants, so their fields stand for them.
    pub(super) fields: BTreeSet<String>,
}

impl Untested {
    pub(super) fn is_empty(&self) -> bool {
        self.variants.is_empty() && self.fields.is_empty()
    }

    /// Removes the variants and fields of a request.
    pub(super) fn cover(&mut self, request: &Tree, codec: Codec) {
        for part in request.parts() {
            if !part.node.is_empty() {
                self.fields.remove(part.field);
            }
            if let Some(label) = part.node.label()
                && self.variants.iter().any(|(_, name)| *name == label)
            {
                // The error for an unknown name tells which enum this is, if any.
                let renamed = if part.node.text().is_some() { UNKNOWN } else { part.node.with(&[0], UNKNOWN) };
                let (_, hints) = codec.attempt(&request.with(&part.path, renamed));
                self.variants.retain(|(names, name)| *name != label || !hints.contains(&Hint::Variants(names)));
            }
        }
    }

    pub(super) fn describe(&self) -> Vec<String> {
        let variants = self.variants.iter().map(|(_, name)| format!("the variant `{name}`"));
        variants.chain(self.fields.iter().map(|name| format!("a value in `{name}`"))).collect()
    }
}
