//! Makes the requests of one typed handler.

use alloc::{format, rc::Rc, string::String, vec::Vec};
use core::{
    any::{TypeId, type_name},
    cell::{Cell, RefCell},
    fmt::Debug,
    marker::PhantomData,
};

use serde::{Serialize, de::DeserializeOwned};

use super::{
    choices::Choices, codec::Codec, coverage::Untested, editor::Editor, generator::Generator, responses::Responses,
    templates::Templates, tree::Tree,
};
use crate::{
    Format,
    testing::fuzz::world::{self, Cause, Edit, Values, catch},
};

/// Characters that a report shows from each end of a longer request.
const MAX_SHOWN: usize = 1000;
/// A shorter length can be counted in a report.
const MIN_NAMED_LENGTH: u64 = 10;

/// Everything that templates depend on: the type, the format, the examples and the dictionary.
type Source = (TypeId, Format, Vec<Vec<u8>>, Vec<Vec<u8>>);

std::thread_local! {
    // A target for libFuzzer makes a new `Fuzzer` for each input.
    static LAST_LEARNED: Cell<Option<(Source, Rc<Templates>)>> = const { Cell::new(None) };
}

pub(super) struct Requests<Q> {
    format: Format,
    codec: Codec,
    templates: RefCell<Rc<Templates>>,
    untested: RefCell<Untested>,
    responses: RefCell<Responses>,
    /// False during repetitions, where recording would be slow and would disturb a count of the heap.
    is_new: Cell<bool>,
    /// The length that an edit has put into the latest request.
    length: Cell<Option<u64>>,
    request: PhantomData<Q>,
}

impl<Q: Serialize + DeserializeOwned> Requests<Q> {
    pub(super) fn new(format: Format) -> Self {
        Self {
            format,
            codec: Codec::new::<Q>(format),
            templates: RefCell::default(),
            untested: RefCell::default(),
            responses: RefCell::default(),
            is_new: Cell::new(false),
            length: Cell::new(None),
            request: PhantomData,
        }
    }

    /// Notes a request that the handler has taken, and its response.
    pub(super) fn record(&self, message: &[u8], response: &impl Serialize) {
        if !self.is_new.take() {
            return;
        }
        let mut untested = self.untested.borrow_mut();
        if !untested.is_empty()
            && let Some(request) = self.codec.decode(message)
        {
            untested.cover(&request, self.codec);
        }
        // A response that drains an iterator may refuse to be serialized twice.
        if let Ok(Some(response)) = catch(|| Tree::of(response)) {
            self.responses.borrow_mut().add(&response);
        }
    }

    fn edit(&self, message: Option<&[u8]>, edits: &[Edit], dictionary: &[Vec<u8>]) -> Option<Vec<u8>> {
        let templates = &self.templates.borrow();
        let responses = &self.responses.borrow();
        let mut request = message.and_then(|message| self.codec.decode(message));
        let mut length = None;
        for edit in edits {
            let choices = Choices::new(&edit.choices, dictionary);
            let mut editor = Editor { codec: self.codec, templates, responses, choices, length: None };
            request = editor.apply(edit.kind, request.as_ref()).or(request);
            length = editor.length;
        }
        let message = self.codec.encode(&request?)?;
        self.length.set(length);
        Some(message)
    }
}

impl<Q: Serialize + DeserializeOwned + Debug + 'static> Values for Requests<Q> {
    fn begin_search(&self, known: &world::Format) {
        let source = (TypeId::of::<Q>(), self.format, known.samples.clone(), known.dictionary.clone());
        let templates = match LAST_LEARNED.take() {
            Some((last, templates)) if last == source => templates,
            _ => {
                let json = Codec::new::<Q>(Format::Json);
                let examples: Vec<_> = known.samples.iter().filter_map(|example| json.decode(example)).collect();
                Rc::new(Templates::learn(self.codec, &examples, &known.dictionary))
            }
        };
        LAST_LEARNED.set(Some((source, templates.clone())));
        self.untested.replace(templates.goals.clone());
        self.templates.replace(templates);
    }

    fn begin_run(&self) {
        self.responses.take();
    }

    fn make(&self, choices: &[u8], edits: &[Edit], known: &world::Format) -> Option<Vec<u8>> {
        self.length.set(None);
        let mut choices = Choices::new(choices, &known.dictionary);
        let value = match choices.example(&known.samples) {
            Some(example) => Some(vary(example, &mut choices)),
            None => Q::deserialize(&mut Generator::new(choices)).ok(),
        };
        let message = value.and_then(|value| self.format.encode(&value).ok());
        if edits.is_empty() {
            return message;
        }
        self.edit(message.as_deref(), edits, &known.dictionary).or(message)
    }

    fn record_next(&self) {
        self.is_new.set(true);
    }

    fn show(&self, message: &[u8]) -> Option<String> {
        let value: Q = self.format.decode(message).ok()?;
        let shown = abridge(format!("{value:?}"));
        Some(match self.length.get() {
            Some(length @ MIN_NAMED_LENGTH..) => format!("{shown} (with a length of {length})"),
            _ => shown,
        })
    }

    fn untested(&self) -> Vec<String> {
        self.untested.borrow().describe()
    }

    fn has_gaps(&self) -> bool {
        self.templates.borrow().has_gaps
    }
}

/// Leaves out the middle of a long text.
fn abridge(text: String) -> String {
    let head = text.char_indices().nth(MAX_SHOWN);
    let tail = text.char_indices().nth_back(MAX_SHOWN - 1);
    match head.zip(tail) {
        Some(((end, _), (start, _))) if end < start => format!("{} ... {}", &text[..end], &text[start..]),
        _ => text,
    }
}

/// Changes an example. Returns it as it is if the changes do not fit the type.
fn vary<Q: DeserializeOwned>(example: &[u8], choices: &mut Choices<'_>) -> Q {
    let changed = serde_json::from_slice(example).and_then(|mut value| {
        choices.change(&mut value);
        serde_json::from_value(value)
    });
    let value = changed.or_else(|_| serde_json::from_slice(example));
    value.unwrap_or_else(|error| Cause::broken(&format!("an example is not a `{}`", type_name::<Q>()), error))
}
