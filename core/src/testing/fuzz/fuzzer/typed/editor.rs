//! Applies edits to a request. An edit that the type refuses is left out, so the request stays valid.

use alloc::{vec, vec::Vec};

use super::{
    choices::Choices,
    codec::Codec,
    limits::Limit,
    responses::{Responses, Returned},
    solver::Solver,
    templates::Templates,
    texts::SYNTAXES,
    tree::{Part, Tree},
};
use crate::testing::fuzz::world::{EditKind, read_count};

/// Values from responses or templates that are tried for one part.
const MAX_TRIES: usize = 16;
/// Parts that are tried for one limit. A tag, a tuple or a small integer refuses it.
const MAX_LIMIT_TRIES: usize = 4;

pub(super) struct Editor<'a> {
    pub(super) codec: Codec,
    pub(super) templates: &'a Templates,
    pub(super) responses: &'a Responses,
    pub(super) choices: Choices<'a>,
    /// The length that an edit has given to a text or a collection.
    pub(super) length: Option<u64>,
}

impl Editor<'_> {
    /// Returns the new request, or `None` to keep the old one.
    pub(super) fn apply(&mut self, kind: EditKind, request: Option<&Tree>) -> Option<Tree> {
        match kind {
            EditKind::Template if request.is_some() && self.choices.input.bool() => None,
            EditKind::Template => self.finish_draft().or_else(|| self.template()),
            EditKind::Vary => self.vary(request?),
            EditKind::Quote => self.quote(request?),
            EditKind::Limit => self.limit(request?),
            EditKind::Count => self.count(request?),
        }
    }

    fn index(&mut self, len: usize) -> usize {
        usize::from(self.choices.input.u16()) % len.max(1)
    }

    /// Prefers the templates that were learned first. The deep forms of a recursive type would outnumber them.
    fn early_index(&mut self, len: usize) -> usize {
        let limit = self.choices.one_of(&[12, 32, len, len]);
        self.index(len.min(limit))
    }

    fn pick<'t, T>(&mut self, items: &'t [T]) -> Option<&'t T> {
        items.get(self.index(items.len()))
    }

    fn template(&mut self) -> Option<Tree> {
        let groups = &self.templates.groups;
        let group = groups.values().nth(self.index(groups.len()))?;
        Some(Tree::clone(&group[self.early_index(group.len())]))
    }

    /// Sometimes makes a request whose type accepts only values that the handler has issued.
    fn finish_draft(&mut self) -> Option<Tree> {
        let drafts = self.pick(&self.templates.unfinished)?;
        let leaves = self.responses.iter().map(|returned| &returned.value).filter(|value| value.children().is_empty());
        let known: Vec<_> = leaves.take(MAX_TRIES).cloned().collect();
        if known.is_empty() || self.choices.input.below(8) != 0 {
            return None;
        }
        Solver::new(self.codec, known).complete(drafts)
    }

    fn vary(&mut self, request: &Tree) -> Option<Tree> {
        let mut parts = request.parts();
        parts.retain(|part| !(part.path.is_empty() && matches!(part.node, Tree::Map(_))));
        let part = self.pick(&parts)?;
        let is_borrowed = self.choices.input.below(8) == 7;
        let values = match part.node {
            _ if is_borrowed || part.node.is_empty() => self.values_of(part.field),
            Tree::Bool(flag) => vec![Tree::Bool(!flag)],
            Tree::Unsigned(_) | Tree::Negative(_) => self.integers(),
            Tree::Float(_) => vec![Tree::Float(self.choices.float())],
            Tree::Text(_) => self.texts(),
            Tree::Bytes(_) => vec![Tree::Bytes(self.choices.bytes())],
            Tree::List(items) => vec![Tree::List(items.iter().cycle().take(self.choices.length()).cloned().collect())],
            _ => self.values_of(part.field),
        };
        self.replace(request, part, values)
    }

    fn values_of(&mut self, field: &str) -> Vec<Tree> {
        let Some(values) = self.templates.fields.get(field) else { return Vec::new() };
        rotated(values, self.early_index(values.len())).take(MAX_TRIES).cloned().collect()
    }

    /// Returns the same choice for each type of integer. The widest that fits is at the limits of the real type.
    fn integers(&mut self) -> Vec<Tree> {
        let bytes = self.choices.input.rest();
        let mut values = Vec::new();
        for unused_bits in [64, 96, 112, 120] {
            let max = u128::MAX >> unused_bits;
            let unsigned = Choices::new(bytes, &[]).integer(max) & max;
            let signed = Choices::new(bytes, &[]).integer(max / 2) as i128;
            values.extend([Tree::integer(signed << unused_bits >> unused_bits), Tree::Unsigned(unsigned)]);
        }
        // Each order hides some limits: `i32::MAX` fits a `u32`, and the successor of `u32::MAX` is 0.
        if bytes.last().is_some_and(|byte| byte.is_multiple_of(2)) {
            values.sort_by_key(|value| !matches!(value, Tree::Negative(_)));
        } else {
            values.chunks_mut(2).for_each(<[Tree]>::reverse);
        }
        values
    }

    /// Returns plain text, and one text of each syntax. A `String` sometimes gets those too, as a handler may parse it.
    fn texts(&mut self) -> Vec<Tree> {
        let [kind, syntax, member] = self.choices.input.array().map(usize::from);
        let plain = self.choices.text();
        let parsed = rotated(&SYNTAXES, syntax).map(|texts| texts[member % texts.len()].clone());
        (kind % 4 != 3).then_some(plain).into_iter().chain(parsed).map(Tree::Text).collect()
    }

    fn quote(&mut self, request: &Tree) -> Option<Tree> {
        let responses = self.responses;
        let mut parts = request.parts();
        parts.retain(|part| responses.iter().any(|returned| may_fit(&returned.value, part)));

        // A field usually wants the value of a field with a similar name.
        let is_namesake = |returned: &Returned, part: &Part<'_>| {
            are_similar(&returned.field, part.field) && may_fit(&returned.value, part)
        };
        let has_namesake = |part: &Part<'_>| responses.iter().any(|returned| is_namesake(returned, part));
        let is_by_name = self.choices.input.below(3) != 2 && parts.iter().any(has_namesake);
        if is_by_name {
            parts.retain(has_namesake);
        }
        let part = self.pick(&parts)?;

        let fits = |it: &&Returned| if is_by_name { is_namesake(it, part) } else { may_fit(&it.value, part) };
        let sources: Vec<_> = responses.iter().filter(fits).collect();
        let age = if self.choices.input.bool() { self.index(sources.len()) } else { 0 };
        let values = rotated(&sources, age).take(MAX_TRIES).map(|returned| returned.value.clone());
        self.replace(request, part, values.flat_map(|value| [value.clone(), Tree::List(vec![value])]))
    }

    fn limit(&mut self, request: &Tree) -> Option<Tree> {
        let mut parts = request.parts();
        parts.retain(|part| Limit::fits(part.node));
        let first = self.index(parts.len());
        let limit = Limit::choose(&mut self.choices);

        let mut tried = rotated(&parts, first).take(MAX_LIMIT_TRIES);
        let (part, edited) =
            tried.find_map(|part| Some((part, self.replace(request, part, limit.values(part.node))?)))?;
        let is_number = matches!(part.node, Tree::Unsigned(_) | Tree::Negative(_) | Tree::Float(_));
        self.length = (!is_number).then_some(limit.number);
        Some(edited)
    }

    fn count(&mut self, request: &Tree) -> Option<Tree> {
        let (place, digits) = read_count(&mut self.choices.input);
        let mut parts = request.parts();
        parts.retain(|part| matches!(part.node, Tree::Text(_) | Tree::Bytes(_)));
        rotated(&parts, place).take(MAX_LIMIT_TRIES).find_map(|part| {
            let counted = match part.node {
                Tree::Text(text) => Tree::Text(text.clone() + &digits),
                Tree::Bytes(bytes) => Tree::Bytes([bytes, digits.as_bytes()].concat()),
                _ => return None,
            };
            self.replace(request, part, [counted])
        })
    }

    /// Replaces a part with the first of `values` that the type accepts.
    fn replace(&self, request: &Tree, part: &Part<'_>, values: impl IntoIterator<Item = Tree>) -> Option<Tree> {
        values.into_iter().map(|value| request.with(&part.path, value)).find(|tree| self.codec.accepts(tree))
    }
}

fn may_fit(value: &Tree, part: &Part<'_>) -> bool {
    match part.node {
        node if node.is_empty() => true,
        Tree::Map(_) if part.path.is_empty() => value.label() == part.node.label(),
        node => node.resembles(value),
    }
}

/// True for `id` and `user_id`.
fn are_similar(a: &str, b: &str) -> bool {
    !a.is_empty() && !b.is_empty() && (a.contains(b) || b.contains(a))
}

fn rotated<T>(items: &[T], start: usize) -> impl Iterator<Item = &T> {
    let (front, back) = items.split_at(start % items.len().max(1));
    back.iter().chain(front)
}
