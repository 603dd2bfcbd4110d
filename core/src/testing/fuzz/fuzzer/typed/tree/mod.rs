//! A value of any serde type, in a form that can be taken apart and edited.

mod de;
mod node;
mod ser;

pub(super) use self::{
    de::{Hint, Names, with_hints},
    node::{Part, Tree},
};
