//! Learns valid requests from a type: one for each variant and each optional part.
//!
//! The result depends on no seed and no earlier run, so a failure can be replayed alone.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    format,
    rc::Rc,
    string::{String, ToString},
    vec,
    vec::Vec,
};
use core::{mem, slice};

use super::{
    codec::Codec,
    coverage::Untested,
    solver::{Branch, Choice, Draft, Solver},
    tree::{Hint, Part, Tree},
};

/// Attempts for one type, which also bounds all tables here. Outer variants are learned first.
const MAX_ATTEMPTS: usize = 100_000;
/// Keys that tell two places apart. With all keys, a recursive type would have places without end.
const PLACE_LEN: usize = 3;

#[derive(Default)]
pub(super) struct Templates {
    /// Grouped by the outermost variant, so that one with many forms does not crowd out the others.
    pub(super) groups: BTreeMap<String, Vec<Rc<Tree>>>,
    /// The values that each field has in the templates.
    pub(super) fields: BTreeMap<String, Vec<Tree>>,
    /// Drafts that need a value which cannot be guessed. A response may have it.
    pub(super) unfinished: Vec<Vec<Draft>>,
    /// All variants, and the fields for which no value was found.
    pub(super) goals: Untested,
    /// Whether the templates lack a part of the type that the goals may not name.
    pub(super) has_gaps: bool,
}

impl Templates {
    pub(super) fn learn(codec: Codec, examples: &[Tree], words: &[Vec<u8>]) -> Self {
        let mut known: Vec<_> = words.iter().map(|word| Tree::Text(String::from_utf8_lossy(word).into())).collect();
        for part in examples.iter().flat_map(Tree::parts) {
            if part.node.children().is_empty() && *part.node != Tree::Absent && !known.contains(part.node) {
                known.push(part.node.clone());
            }
        }

        let mut learner = Learner {
            codec,
            solver: Solver::new(codec, known),
            templates: Self::default(),
            branches: VecDeque::new(),
            unprobed: VecDeque::from([Rc::new(Tree::Hole)]),
            forked: BTreeSet::new(),
            probed: BTreeSet::new(),
            variant_names: BTreeSet::new(),
            aliases: BTreeSet::new(),
        };
        learner.run();
        for example in examples {
            learner.keep(example);
        }
        learner.run();
        learner.finish()
    }
}

struct Learner {
    codec: Codec,
    solver: Solver,
    templates: Templates,
    branches: VecDeque<Branch>,
    unprobed: VecDeque<Rc<Tree>>,
    forked: BTreeSet<(String, Choice)>,
    probed: BTreeSet<(String, Vec<Hint>)>,
    variant_names: BTreeSet<&'static str>,
    aliases: BTreeSet<Choice>,
}

impl Learner {
    fn has_budget(&self) -> bool {
        self.solver.attempts < MAX_ATTEMPTS
    }

    fn run(&mut self) {
        while self.has_budget() {
            if let Some(branch) = self.branches.pop_front() {
                self.take(branch);
            } else if let Some(tree) = self.unprobed.pop_front() {
                for part in tree.parts().iter().filter(|part| !part.is_key) {
                    self.probe(&tree, part);
                }
            } else {
                return;
            }
        }
        self.templates.has_gaps = true;
    }

    fn finish(self) -> Templates {
        let Self { mut templates, aliases, .. } = self;
        let Templates { goals, fields, .. } = &mut templates;
        goals.variants.retain(|(names, name)| !aliases.contains(&Choice::Variant(names, name)));
        goals.fields.retain(|name| fields.get(name).is_none_or(|values| values.iter().all(Tree::is_empty)));
        templates
    }

    fn take(&mut self, branch: Branch) {
        let Some(tree) = self.complete(&branch.drafts) else {
            match branch.choice {
                Choice::Field(name) => _ = self.templates.goals.fields.insert(name.into()),
                Choice::Index(_) => self.templates.has_gaps = true,
                Choice::Variant(..) | Choice::Item => {}
            }
            self.templates.unfinished.push(branch.drafts);
            return;
        };

        // Serde lists an alias as a variant, but never writes it.
        if let Some(template) = self.keep(&tree)
            && let Choice::Variant(_, name) = branch.choice
            && template.parts().iter().all(|part| part.node.label() != Some(name))
        {
            self.aliases.insert(branch.choice);
        }
    }

    /// Tries other kinds of values for one part of a template.
    fn probe(&mut self, tree: &Rc<Tree>, part: &Part<'_>) {
        if !self.has_budget() {
            return;
        }
        let hole = Draft::hole(tree.clone(), part.path.clone());
        self.solver.attempts += 1;
        let (_, mut expected) = self.codec.attempt(&hole.tree());
        expected.retain(|hint| matches!(hint, Hint::Expected(text) if !text.starts_with("unit")));
        if expected.is_empty() || !self.probed.insert((self.place(tree, &part.path), expected)) {
            return;
        }

        let mut drafts = self.solver.alternatives(hole);
        let mut kinds = Vec::new();
        let mut has_value = !part.node.is_empty();
        for draft in &drafts {
            let Some(found) = self.complete(slice::from_ref(draft)) else { continue };
            let Some(node) = found.get(&part.path) else { continue };
            has_value |= !node.is_empty();
            // The number of errors tells which variant of an untagged enum has accepted it.
            let kind = (mem::discriminant(node), node.is_empty(), self.codec.attempt(&found).1.len());
            if !kinds.contains(&kind) {
                kinds.push(kind);
                self.keep(&found);
            }
        }

        drafts.retain(|draft| draft.value != Tree::Null && !self.codec.accepts(&draft.tree()));
        if !has_value && !drafts.is_empty() {
            if !part.field.is_empty() {
                self.templates.goals.fields.insert(part.field.into());
            }
            self.templates.has_gaps = true;
            self.templates.unfinished.push(drafts);
        }
    }

    /// Runs the solver, and queues the new alternatives that it has come by.
    fn complete(&mut self, drafts: &[Draft]) -> Option<Tree> {
        if !self.has_budget() {
            return None;
        }
        let tree = self.solver.complete(drafts);
        for (origin, branch) in mem::take(&mut self.solver.forks) {
            if let Choice::Variant(names, name) = branch.choice {
                self.variant_names.insert(name);
                self.templates.goals.variants.insert((names, name));
            }
            if !branch.drafts.is_empty() && self.forked.insert((self.place(&origin.base, &origin.path), branch.choice))
            {
                self.branches.push_back(branch);
            }
        }
        tree
    }

    /// Adds a request in the form in which the handler gets it. That form also has the optional fields.
    fn keep(&mut self, tree: &Tree) -> Option<Rc<Tree>> {
        let template = Rc::new(self.codec.decode(&self.codec.encode(tree)?)?);
        let variant = [template.label(), template.tag()].into_iter().flatten().find(|name| self.is_variant(name));
        let group = self.templates.groups.entry(variant.unwrap_or_default().into()).or_default();
        if group.contains(&template) {
            return Some(template);
        }
        group.push(template.clone());
        self.unprobed.push_back(template.clone());

        for part in template.parts().iter().skip(1).filter(|part| !part.is_key) {
            let values = self.templates.fields.entry(part.field.into()).or_default();
            if !values.contains(part.node) {
                values.push(part.node.clone());
            }
        }
        Some(template)
    }

    fn is_variant(&self, name: &str) -> bool {
        self.variant_names.contains(name)
    }

    /// Names a place in the type, by the last keys within the innermost variant around it.
    fn place(&self, tree: &Tree, path: &[usize]) -> String {
        let mut keys = Vec::new();
        let mut node = tree;
        for &index in path {
            let key = if let Tree::Map(children) = node { children[index - index % 2].text() } else { None };
            match (key, node.tag()) {
                (Some(key), _) if self.is_variant(key) => keys = vec![key.into()],
                (Some(key), Some(tag)) if index > 1 && self.is_variant(tag) => keys = vec![format!("{tag}.{key}")],
                (Some(key), _) => keys.push(key.into()),
                (None, _) => keys.push(index.to_string()),
            }
            node = &node.children()[index];
        }
        keys[keys.len().saturating_sub(PLACE_LEN)..].join(".")
    }
}
