//! The nodes of a tree, and the paths to them.

use alloc::{string::String, vec, vec::Vec};
use core::mem::discriminant;

/// Items of a list that count as parts. A tuple has no more.
const MAX_ITEMS: usize = 16;

/// As in JSON, `Some` and newtypes leave no trace, and a variant with data is a map of one entry.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Tree {
    /// Every type refuses this, and thereby reveals what it expects.
    Hole,
    /// The value of a field that is left out.
    Absent,
    Null,
    Bool(bool),
    Unsigned(u128),
    Negative(i128),
    Float(f64),
    /// The name of a field or variant. Serde passes tags and flattened fields as `Text`.
    Name(&'static str),
    Text(String),
    Bytes(Vec<u8>),
    List(Vec<Tree>),
    /// Keys and values take turns, so that a path can lead to either.
    Map(Vec<Tree>),
}

/// A node within a tree.
pub(crate) struct Part<'a> {
    pub(crate) node: &'a Tree,
    /// The index of the child at each level.
    pub(crate) path: Vec<usize>,
    /// The nearest key above the node, or "".
    pub(crate) field: &'a str,
    pub(crate) is_key: bool,
}

impl Tree {
    pub(crate) fn integer(number: i128) -> Self {
        u128::try_from(number).map_or(Self::Negative(number), Self::Unsigned)
    }

    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Name(name) => Some(name),
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the text or the first key, which is the variant if the node is an enum.
    pub(crate) fn label(&self) -> Option<&str> {
        match self {
            Self::Map(children) => children.first()?.text(),
            _ => self.text(),
        }
    }

    /// Returns the text of the first field, which is the variant if the node is an enum with a `tag`.
    pub(crate) fn tag(&self) -> Option<&str> {
        let Self::Map(children) = self else { return None };
        children.get(1)?.text()
    }

    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::List(children) | Self::Map(children) => children.is_empty(),
            _ => matches!(self, Self::Absent | Self::Null),
        }
    }

    /// Whether one type is likely to accept both nodes.
    pub(crate) fn resembles(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Unsigned(_) | Self::Negative(_), Self::Unsigned(_) | Self::Negative(_))
            | (Self::Bytes(_) | Self::List(_), Self::Bytes(_) | Self::List(_)) => true,
            _ => discriminant(self) == discriminant(other),
        }
    }

    pub(crate) fn children(&self) -> &[Self] {
        match self {
            Self::List(children) | Self::Map(children) => children,
            _ => &[],
        }
    }

    pub(crate) fn get(&self, path: &[usize]) -> Option<&Self> {
        path.iter().try_fold(self, |node, index| node.children().get(*index))
    }

    /// Returns a copy that has `value` at `path`.
    pub(crate) fn with(&self, path: &[usize], value: Self) -> Self {
        let mut copy = self.clone();
        let mut node = &mut copy;
        for index in path {
            node = match node {
                Self::List(children) | Self::Map(children) => &mut children[*index],
                leaf => leaf,
            };
        }
        *node = value;
        copy
    }

    /// Returns the nodes, outer ones first, without the names of fields.
    pub(crate) fn parts(&self) -> Vec<Part<'_>> {
        let mut parts = vec![Part { node: self, path: Vec::new(), field: "", is_key: false }];
        let mut next = 0;
        while let Some(&Part { node: parent, field, .. }) = parts.get(next) {
            let children = parent.children();
            let is_map = matches!(parent, Self::Map(_));
            let count = match children {
                _ if is_map => children.len(),
                // The bytes of a hash would outnumber all other parts.
                [Self::Unsigned(_), ..] if children.len() >= MAX_ITEMS => 1,
                _ => MAX_ITEMS,
            };
            for (index, node) in children.iter().enumerate().take(count) {
                let is_key = is_map && index.is_multiple_of(2);
                let field = if is_map && !is_key { children[index - 1].text().unwrap_or(field) } else { field };
                if !(is_key && matches!(node, Self::Name(_))) {
                    parts.push(Part { node, path: [&parts[next].path[..], &[index]].concat(), field, is_key });
                }
            }
            next += 1;
        }
        parts
    }
}
