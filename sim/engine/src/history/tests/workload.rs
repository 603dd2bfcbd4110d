//! Generates the histories of correct services.

use septa_core::{Instant, Seed};

use crate::{
    history::{
        Checkable, Log, Model, Register, Set, collection,
        record::{Ending, Moment, Record},
        register::{Request, Response},
    },
    rng::LazyRng,
};

/// A sequential implementation that shares no code with the checks.
pub(super) trait Service: Checkable {
    /// Draws a request, which writes `value` if it writes.
    fn draw(state: &[usize], value: usize, rng: &mut LazyRng) -> Self::Request;

    fn serve(state: &mut Vec<usize>, request: &Self::Request) -> Self::Response;
}

impl Service for Register<usize> {
    fn draw(state: &[usize], value: usize, rng: &mut LazyRng) -> Self::Request {
        match rng.below(16) {
            0 => Request::Write(None),
            1..6 => Request::Write(Some(value)),
            6..10 => Request::CompareAndSet(state.first().copied(), value),
            _ => Request::Read,
        }
    }

    fn serve(state: &mut Vec<usize>, request: &Self::Request) -> Self::Response {
        let old = state.first().copied();
        let (new, response) = match *request {
            Request::Read => (old, Response::Value(old)),
            Request::Write(new) => (new, Response::Done),
            Request::CompareAndSet(expected, new) if expected == old => (Some(new), Response::Swapped(true)),
            Request::CompareAndSet(..) => (old, Response::Swapped(false)),
        };
        *state = Vec::from_iter(new);
        response
    }
}

impl Service for Log<usize> {
    fn draw(_: &[usize], value: usize, rng: &mut LazyRng) -> Self::Request {
        if rng.below(3) == 0 { collection::Request::Read } else { collection::Request::Add("add", value) }
    }

    fn serve(state: &mut Vec<usize>, request: &Self::Request) -> Self::Response {
        let collection::Request::Add(_, value) = request else { return collection::Response::Values(state.clone()) };
        state.push(*value);
        collection::Response::Done
    }
}

impl Service for Set<usize> {
    fn draw(state: &[usize], value: usize, rng: &mut LazyRng) -> Self::Request {
        Log::draw(state, value, rng)
    }

    fn serve(state: &mut Vec<usize>, request: &Self::Request) -> Self::Response {
        Log::serve(state, request)
    }
}

/// `Some` adds an amount, and `None` reads the sum.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Counter(usize);

impl Model for Counter {
    type Input = Option<usize>;
    type Output = Option<usize>;

    fn apply(&mut self, input: &Option<usize>) -> Option<usize> {
        self.0 += input.unwrap_or_default();
        input.is_none().then_some(self.0)
    }

    fn is_read(input: &Option<usize>) -> bool {
        input.is_none()
    }
}

impl Service for Counter {
    fn draw(_: &[usize], value: usize, rng: &mut LazyRng) -> Option<usize> {
        (rng.below(2) == 0).then_some(value)
    }

    fn serve(state: &mut Vec<usize>, request: &Option<usize>) -> Option<usize> {
        state.extend(request);
        request.is_none().then(|| state.iter().sum())
    }
}

pub(super) const UNIQUE: usize = 1 << 30;

#[derive(Clone, Copy, Debug)]
pub(super) struct Workload {
    pub(super) operations: usize,
    pub(super) clients: usize,
    /// The number of different values.
    pub(super) values: usize,
    /// One operation in this many has an unknown outcome, and another one fails.
    pub(super) unknown: usize,
    /// An unknown operation can take effect this many moments after its start.
    pub(super) delay: usize,
}

pub(super) fn rng(seed: u64) -> LazyRng {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    LazyRng::new(Seed::from_bytes(bytes))
}

enum Client<R> {
    Idle,
    Waiting(usize),
    Served(usize, R),
}

impl Workload {
    pub(super) fn generate<S: Service>(self, rng: &mut LazyRng) -> Vec<Record<S>> {
        let mut records = Vec::<Record<S>>::new();
        let mut state = Vec::new();
        let mut clients = Vec::from_iter((0..self.clients).map(|_| Client::Idle));
        let mut delayed = Vec::<(u64, usize)>::new();
        let mut order = 0;
        while records.len() < self.operations || clients.iter().any(|client| !matches!(client, Client::Idle)) {
            order += 1;
            let now = Moment { order, step: order, at: Instant::EPOCH };
            for (_, index) in delayed.extract_if(.., |(due, _)| *due <= order) {
                S::serve(&mut state, &records[index].request);
            }

            let client = &mut clients[rng.below(self.clients)];
            match std::mem::replace(client, Client::Idle) {
                Client::Idle if records.len() == self.operations => {}
                Client::Idle => {
                    let value = if self.values == UNIQUE { records.len() } else { rng.below(self.values) };
                    let request = S::draw(&state, value + 1, rng);
                    *client = Client::Waiting(records.len());
                    records.push(Record { host: "client".into(), request, start: now, ending: Ending::Unknown });
                }
                Client::Waiting(index) => match rng.below(2 * self.unknown) {
                    0 => {}
                    1 => delayed.push((order + rng.below(self.delay) as u64, index)),
                    2 | 3 => records[index].ending = Ending::Failed(now),
                    _ => *client = Client::Served(index, S::serve(&mut state, &records[index].request)),
                },
                Client::Served(index, response) => records[index].ending = Ending::Ok(now, response),
            }
        }
        records
    }
}
