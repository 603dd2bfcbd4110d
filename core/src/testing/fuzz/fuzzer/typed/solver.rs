//! Completes a request by following the errors of its type.
//!
//! With `tag`, `untagged` or `flatten`, serde reads a whole value before it looks at the type, so the type cannot ask
//! for its parts. But its errors name each missing field and all variants. The solver adds one part at a time.

use alloc::{collections::BTreeSet, rc::Rc, vec, vec::Vec};

use super::{
    codec::Codec,
    texts::SYNTAXES,
    tree::{Hint, Names, Tree},
};

/// Attempts to complete one draft.
const MAX_ATTEMPTS: usize = 10_000;
/// Levels that are added to a draft. Fewer are tried first, which keeps a recursive type small.
const DEPTHS: [usize; 6] = [1, 2, 3, 5, 8, 16];
/// Variants that are tried by their index, if a tag with `#[serde(other)]` hides their names.
const MAX_HIDDEN_VARIANTS: u128 = 64;
/// No variant has this name.
pub(super) const UNKNOWN: Tree = Tree::Name("\u{1}");

/// An unfinished request: `base`, with `value` at `path`.
#[derive(Clone)]
pub(super) struct Draft {
    pub(super) base: Rc<Tree>,
    pub(super) path: Vec<usize>,
    pub(super) value: Tree,
    /// The hints before the last change. Those that remain come from other variants of an untagged enum.
    earlier: Rc<[Hint]>,
    /// The last choice among variants.
    choice: Option<Choice>,
}

impl Draft {
    pub(super) fn hole(base: Rc<Tree>, path: Vec<usize>) -> Self {
        Self { base, path, value: Tree::Hole, earlier: Rc::new([]), choice: None }
    }

    pub(super) fn tree(&self) -> Tree {
        self.base.with(&self.path, self.value.clone())
    }

    fn with(&self, value: Tree) -> Self {
        Self { value, ..self.clone() }
    }

    /// Puts `parent` at `path`, and goes on with its last child.
    fn within(&self, path: &[usize], parent: Tree) -> Self {
        let last = parent.children().len() - 1;
        Self {
            value: parent.children()[last].clone(),
            base: Rc::new(self.base.with(path, parent)),
            path: [path, &[last]].concat(),
            earlier: self.earlier.clone(),
            choice: self.choice,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Choice {
    Variant(Names, &'static str),
    Index(u128),
    Field(&'static str),
    Item,
}

/// One way to go on from a draft.
#[derive(Clone)]
pub(super) struct Branch {
    pub(super) choice: Choice,
    /// The forms that the choice can take. A hint does not tell which one is right.
    pub(super) drafts: Vec<Draft>,
}

pub(super) struct Solver {
    codec: Codec,
    guesses: Vec<Tree>,
    pub(super) attempts: usize,
    /// The alternatives that the solver has come by, each with the draft that it starts from.
    pub(super) forks: Vec<(Draft, Branch)>,
}

impl Solver {
    /// The `known` values are tried where no common one fits.
    pub(super) fn new(codec: Codec, known: impl IntoIterator<Item = Tree>) -> Self {
        let mut guesses = vec![Tree::Null, Tree::Text("a".into()), Tree::Unsigned(0), Tree::Bool(false)];
        guesses.extend([Tree::Map(Vec::new()), Tree::List(Vec::new())]);
        guesses.extend([Tree::Unsigned(1), Tree::Unsigned(200), Tree::Negative(-1), Tree::Float(0.5)]);
        guesses.extend(SYNTAXES.iter().map(|texts| Tree::Text(texts[0].clone())));
        guesses.extend([16, 32, 64].map(|len| Tree::Bytes(vec![1; len])));
        guesses.extend(known);
        Self { codec, guesses, attempts: 0, forks: Vec::new() }
    }

    /// Returns the first request that one of the drafts leads to.
    pub(super) fn complete(&mut self, drafts: &[Draft]) -> Option<Tree> {
        let end = self.attempts + MAX_ATTEMPTS;
        let start = drafts.first()?.path.len();
        for depth in DEPTHS {
            let mut stack: Vec<_> = drafts.iter().rev().cloned().collect();
            let mut filled = BTreeSet::new();
            let mut is_cut_off = false;
            while let Some(draft) = stack.pop().filter(|_| self.attempts < end) {
                if draft.path.len() > start + depth {
                    is_cut_off = true;
                    continue;
                }
                let (is_valid, draft, new_hints) = self.attempt(draft);
                if draft.value != Tree::Hole {
                    stack.extend(self.follow(&draft, is_valid, &new_hints).into_iter().rev());
                    if is_valid {
                        return Some(Rc::unwrap_or_clone(draft.base));
                    }
                } else if filled.insert((draft.path.clone(), draft.earlier.clone(), draft.choice)) {
                    // Each hole is filled once. Other values for the fields before it would not help it.
                    stack.extend(self.guess(&draft).into_iter().rev());
                }
            }
            if !is_cut_off {
                break;
            }
        }
        None
    }

    /// Returns a draft for each value that may fit into a hole.
    pub(super) fn alternatives(&mut self, hole: Draft) -> Vec<Draft> {
        let (_, hole, _) = self.attempt(hole);
        self.guess(&hole)
    }

    /// Returns whether the draft is valid, the draft as a base for further ones, and the hints that are new.
    fn attempt(&mut self, draft: Draft) -> (bool, Draft, Vec<Hint>) {
        self.attempts += 1;
        let tree = draft.tree();
        let (is_valid, hints) = self.codec.attempt(&tree);
        let mut new_hints = hints.clone();
        for earlier in draft.earlier.iter() {
            if let Some(index) = new_hints.iter().position(|hint| hint == earlier) {
                new_hints.remove(index);
            }
        }
        (is_valid, Draft { base: Rc::new(tree), earlier: hints.into(), ..draft }, new_hints)
    }

    /// The texts of serde's own visitors narrow the guesses. For any other text, all are tried.
    fn guess(&mut self, hole: &Draft) -> Vec<Draft> {
        let mut drafts = Vec::new();
        for hint in hole.earlier.iter() {
            let Hint::Expected(expected) = hint else { continue };
            let starts = |prefixes: &[&str]| prefixes.iter().any(|prefix| expected.starts_with(prefix));
            let list = || hole.within(&hole.path, Tree::List(vec![Tree::Hole]));
            let map = |key: &Tree| hole.within(&hole.path, Tree::Map(vec![key.clone(), Tree::Hole]));

            if starts(&["struct ", "internally tagged", "adjacently tagged"]) {
                drafts.extend([hole.with(Tree::Null), hole.with(Tree::Map(Vec::new()))]);
            } else if starts(&["enum ", "string or map", "variant of enum"]) {
                drafts.extend([hole.with(Tree::Null), hole.with(UNKNOWN)]);
            } else if expected == "variant identifier" {
                drafts.push(hole.with(UNKNOWN));
                self.fork_hidden_variants(hole);
            } else if expected == "a sequence" {
                drafts.extend([closed(hole, Tree::List(Vec::new())), list()]);
            } else if expected == "a map" {
                drafts.push(closed(hole, Tree::Map(Vec::new())));
                drafts.push(hole.with(Tree::Map(vec![UNKNOWN, Tree::Hole])));
                drafts.extend(self.guesses.iter().map(map));
            } else {
                drafts.extend(self.guesses.iter().map(|guess| hole.with(guess.clone())));
                drafts.push(list());
            }
        }
        drafts
    }

    fn fork_hidden_variants(&mut self, hole: &Draft) {
        let (_, _, hints) = self.attempt(hole.with(UNKNOWN));
        if hints.iter().any(|hint| matches!(hint, Hint::Variants(_))) {
            return;
        }
        for index in 0..MAX_HIDDEN_VARIANTS {
            self.forks.push((hole.clone(), variant(hole, Choice::Index(index), Tree::Unsigned(index))));
        }
    }

    /// Returns the drafts that the hints suggest.
    fn follow(&mut self, draft: &Draft, is_valid: bool, hints: &[Hint]) -> Vec<Draft> {
        let mut branches = Vec::new();
        for hint in hints {
            match *hint {
                Hint::Variants(names) => branches
                    .extend(names.iter().map(|name| variant(draft, Choice::Variant(names, name), Tree::Name(name)))),
                Hint::MissingField(name) => branches.push(add_field(draft, name)),
                Hint::Length(len) => branches.push(add_item(draft, len)),
                Hint::Expected(_) | Hint::Other => {}
            }
        }
        for branch in &branches {
            if is_valid || branches.len() > 1 || matches!(branch.choice, Choice::Variant(..)) {
                self.forks.push((draft.clone(), branch.clone()));
            }
        }
        branches.into_iter().flat_map(|branch| branch.drafts).collect()
    }
}

/// Fills a hole with an empty collection, and goes on with its parent. The collection would take any missing field.
fn closed(hole: &Draft, empty: Tree) -> Draft {
    let base = Rc::new(hole.base.with(&hole.path, empty));
    let path = hole.path[..hole.path.len().saturating_sub(1)].to_vec();
    Draft { value: base.get(&path).expect("it is above the hole").clone(), base, path, ..hole.clone() }
}

fn variant(draft: &Draft, choice: Choice, name: Tree) -> Branch {
    let draft = Draft { choice: Some(choice), ..draft.clone() };
    let mut drafts =
        vec![draft.with(name.clone()), draft.within(&draft.path, Tree::Map(vec![name.clone(), Tree::Hole]))];

    // The fields after a tag belong to the variant that it had before.
    if let Some((index, parent)) = draft.path.split_last()
        && let Some(Tree::Map(children)) = draft.base.get(parent)
        && index + 1 < children.len()
    {
        drafts.push(draft.within(parent, Tree::Map([&children[..*index], &[name]].concat())));
    }
    Branch { choice, drafts }
}

fn add_field(draft: &Draft, name: &'static str) -> Branch {
    let drafts = extend_ancestors(draft, |node| match node {
        Tree::Map(children) if children.iter().step_by(2).all(|key| key.text() != Some(name)) => {
            Some(Tree::Map([&children[..], &[Tree::Name(name), Tree::Hole]].concat()))
        }
        _ => None,
    });
    Branch { choice: Choice::Field(name), drafts }
}

fn add_item(draft: &Draft, len: usize) -> Branch {
    let drafts = extend_ancestors(draft, |node| match node {
        Tree::List(items) if items.len() == len => Some(Tree::List([&items[..], &[Tree::Hole]].concat())),
        _ => None,
    });
    Branch { choice: Choice::Item, drafts }
}

/// An error does not tell which node lacks a part. It is one around the last change, and usually the innermost.
fn extend_ancestors(draft: &Draft, extend: impl Fn(&Tree) -> Option<Tree>) -> Vec<Draft> {
    let paths = (0..=draft.path.len()).rev().map(|len| &draft.path[..len]);
    paths.filter_map(|path| Some(draft.within(path, extend(draft.base.get(path)?)?))).collect()
}
