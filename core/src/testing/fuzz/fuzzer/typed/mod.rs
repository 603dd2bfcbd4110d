//! Fuzzes handlers of serde types.
//!
//! Mutated bytes rarely decode. So the bytes of a step are not the message, but the choices from which a value is made.
//! Shrinking them then gives simpler values, which are all well-formed (MacIver and Donaldson, ECOOP 2020).

mod choices;
mod generator;

use alloc::{format, rc::Rc, string::String, vec::Vec};
use core::{any::type_name, fmt::Debug, marker::PhantomData};

use serde::{Serialize, de::DeserializeOwned};

use self::{choices::Choices, generator::Generator};
use super::{Fuzzer, Handler};
use crate::{
    Format, PeerId,
    testing::fuzz::world::{self, Cause, Values},
};

impl Fuzzer<Handler<()>> {
    /// Fuzzes a function that handles one typed request or message, and returns its response or `()`.
    ///
    /// The values are made from the type: every variant, numbers at their limits, empty and long lists, and odd text.
    /// Each passes through `format`, so a real peer could send it. The handler must not panic, and `format` must be able
    /// to encode its response. Some types need [`examples`](Self::examples).
    ///
    /// For an `async fn`, call the `block_on` of your runtime in the closure. Only a build with overflow checks, such as
    /// that of `cargo test`, finds overflows.
    pub fn typed<Q, R: Serialize>(format: Format, mut handle: impl FnMut(Q) -> R + Clone + 'static) -> Self
    where
        Q: Serialize + DeserializeOwned + Debug + 'static,
    {
        Self::typed_with_state(format, || (), move |(), _, request| handle(request))
    }
}

impl<S: 'static> Fuzzer<Handler<S>> {
    /// Works like [`typed`](Fuzzer::typed), for a handler that has a state or needs the peer.
    ///
    /// `state` makes the state for a run, in which several peers send several requests. The closures of
    /// [`invariant`](Self::invariant) and [`size`](Self::size) get that state.
    pub fn typed_with_state<Q, R: Serialize>(
        format: Format,
        state: impl Fn() -> S + 'static,
        mut handle: impl FnMut(&mut S, PeerId, Q) -> R + Clone + 'static,
    ) -> Self
    where
        Q: Serialize + DeserializeOwned + Debug + 'static,
    {
        let mut fuzzer = Self::handler(state, move |state, peer, message| {
            let Ok(request) = format.decode(&message) else { return false };
            if let Err(error) = format.encode(&handle(state, peer, request)) {
                Cause::broken("the response cannot be encoded", error);
            }
            true
        });
        fuzzer.settings.rules.format.values = Some(Rc::new(ValuesOf::<Q>(format, PhantomData)));
        fuzzer
    }

    /// Adds requests for a [typed](Fuzzer::typed) handler. Peers send them as they are and with changed fields.
    ///
    /// Give one for each variant that cannot be guessed. That applies to a password, to text that is parsed such as a
    /// URL, and to types with serde's `tag`, `untagged` or `flatten`.
    ///
    /// # Panics
    /// JSON cannot express an example.
    pub fn examples(self, requests: impl IntoIterator<Item: Serialize>) -> Self {
        let encode = |request| Format::Json.encode(&request).expect("JSON must be able to express an example");
        self.samples(requests.into_iter().map(encode))
    }
}

struct ValuesOf<Q>(Format, PhantomData<Q>);

impl<Q: Serialize + DeserializeOwned + Debug> Values for ValuesOf<Q> {
    fn make(&self, choices: &[u8], known: &world::Format) -> Option<Vec<u8>> {
        let mut choices = Choices::new(choices, &known.dictionary);
        let value = match choices.example(&known.samples) {
            Some(example) => vary(example, &mut choices),
            None => Q::deserialize(&mut Generator::new(choices)).ok()?,
        };
        self.0.encode(&value).ok()
    }

    fn show(&self, message: &[u8]) -> Option<String> {
        let value: Q = self.0.decode(message).ok()?;
        Some(format!("{value:?}"))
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
