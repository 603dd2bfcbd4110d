//! Fuzzes handlers of serde types.
//!
//! Mutated bytes rarely decode. So the bytes of a step are not the message, but the choices from which a value is made.
//! Shrinking them then gives simpler values, which are all well-formed (MacIver and Donaldson, ECOOP 2020).
//!
//! The `generator` makes a value from those choices. Saved inputs depend on it, so it must not change. The `editor` then
//! adds what a type cannot ask for: `templates` with tags and parsed text, and values from earlier `responses`. Last,
//! it puts numbers and lengths at the `limits` that people write.

mod choices;
mod codec;
mod coverage;
mod editor;
mod generator;
mod limits;
mod requests;
mod responses;
mod solver;
mod templates;
mod texts;
mod tree;

use alloc::rc::Rc;
use core::fmt::Debug;

use serde::{Serialize, de::DeserializeOwned};

use self::requests::Requests;
use super::{Fuzzer, Handler, handler::Wire};
use crate::{Format, PeerId, machine::Reply, testing::fuzz::world::Cause};

impl Fuzzer<Handler<()>> {
    /// Fuzzes a function that handles one typed request or message, and returns its response or `()`.
    ///
    /// The values are made from the type: every variant, numbers at their limits, empty and long lists, and odd text.
    /// That includes tagged enums, dates, UUIDs, addresses and URLs. Later requests reuse parts of earlier responses.
    /// Numbers and lengths also take round values, such as 500 or 4096, and their neighbours.
    ///
    /// Each request passes through `format`, so a real peer could send it. The handler must not panic, and `format` must
    /// be able to encode its response in [10 MiB](Self::max_response_len). Some types need [`examples`](Self::examples).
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
        let requests = Rc::new(Requests::<Q>::new(format));
        let values = requests.clone();
        let mut fuzzer = Self::replying(Wire::Typed, state, move |state, peer, message| {
            let request = format.decode(&message).ok()?;
            let response = handle(state, peer, request);
            let encoded =
                format.encode(&response).unwrap_or_else(|error| Cause::broken("the response cannot be encoded", error));
            requests.record(&message, &response);
            Some(Reply::Now(encoded.into()))
        });
        fuzzer.settings.rules.format.values = Some(values);
        fuzzer
    }

    /// Adds requests for a [typed](Fuzzer::typed) handler. Peers send them as they are and with changed fields.
    ///
    /// Give one for each value that cannot be guessed, such as a password or text with a syntax of your own. Other
    /// variants then get that value too. [`check`](Self::check) warns of each variant that it has never sent.
    ///
    /// # Panics
    /// JSON cannot express an example.
    pub fn examples(self, requests: impl IntoIterator<Item: Serialize>) -> Self {
        let encode = |request| Format::Json.encode(&request).expect("JSON must be able to express an example");
        self.samples(requests.into_iter().map(encode))
    }
}
