//! The fuzzer for other people's machines, parsers and handlers.

mod blame;
mod growth;
mod handler;
mod progress;
mod report;
mod script;
mod search;
mod seeds;
mod shrink;
#[cfg(feature = "typed")]
mod typed;
mod watchdog;

use alloc::{boxed::Box, format, rc::Rc, string::String, vec, vec::Vec};
use core::{fmt, ops::Range, time::Duration};
use std::{eprintln, fs, path::Path};

use bytes::Bytes;
pub use handler::Handler;

use self::{
    handler::Wire,
    progress::Progress,
    report::{MIN_JUDGED, report, test_command, warn, warn_of_gaps},
    search::{Search, Settings},
    seeds::Seeds,
};
use super::{
    MAX_INPUT,
    world::{Hooks, Hosted, Log, Rules, Subject, Tally, panics::Panic},
};
use crate::{
    Instant, PeerId, Seed,
    machine::{Carrier, Protocol, Reply, Runnable},
};

type Install<M> = Box<dyn Fn(&mut Hooks<'static, M>)>;

/// Fuzzes a machine of any form, a [handler](Self::handler) or a [parser](Self::parser), and shrinks a failure.
///
/// For a handler of serde types, start with `Fuzzer::typed`.
///
/// It has the hostile peers of [`any_machine`](super::any_machine), with the ids
/// [`peer_id`](crate::testing::swarm::peer_id) 0 to 3. If the machine needs an id of its own, give it `peer_id(9)`.
///
/// A run fails if the machine or one of your closures panics, if the machine never comes to rest, if its output has no
/// end, or if its [size](Self::size) or the [heap](Self::heap) grows without bound. Each run has a new machine and new
/// clones of the closures, so a `move` closure can keep state for one run.
///
/// A panic in a spawned task or thread is a failure too, unless it is [allowed](Self::allow_spawned_panics).
///
/// A machine does not come to rest if a deadline stays in the past, if it retries a failed dial at once, or if a `poll_*`
/// method never returns `None`.
///
/// ```
/// # use septa_core::testing::fuzz::Fuzzer;
/// fn name(message: &[u8]) -> Option<&[u8]> {
///     let (len, rest) = message.strip_prefix(b"NAME")?.split_first()?;
///     rest.get(..usize::from(*len))
/// }
///
/// Fuzzer::parser(|message| name(message).is_some()).samples([b"NAME\x03Ada"]).check(0..20);
/// ```
///
/// The first run installs a panic hook. It passes all panics outside of runs on to the earlier hook.
#[must_use = "a fuzzer does nothing until `check`, `run` or `replay` is called"]
pub struct Fuzzer<M: Protocol> {
    make: Box<dyn Fn() -> Carrier<M>>,
    hooks: Vec<Install<M>>,
    settings: Settings,
    timeout: Duration,
}

impl Fuzzer<Handler<()>> {
    /// Fuzzes a function that reads one message. It returns whether the message was valid.
    pub fn parser(mut parse: impl FnMut(&[u8]) -> bool + Clone + 'static) -> Self {
        Self::handler(|| (), move |(), _, message| parse(&message))
    }
}

impl<S: 'static> Fuzzer<Handler<S>> {
    /// Fuzzes a function that handles the messages of a channel, or requests. It returns whether the message was valid.
    ///
    /// `state` makes the state for a run, in which several peers send several messages.
    pub fn handler(
        state: impl Fn() -> S + 'static,
        mut handle: impl FnMut(&mut S, PeerId, Bytes) -> bool + Clone + 'static,
    ) -> Self {
        Self::replying(Wire::Bytes, state, move |state, peer, message| {
            handle(state, peer, message).then_some(Reply::Never)
        })
    }

    /// Works like [`handler`](Self::handler), for a function that returns its response to a valid request.
    ///
    /// Later requests quote parts of the responses, such as ids and tokens. A response can have
    /// [1 MiB](Self::max_response_len).
    pub fn responder<R: Into<Bytes>>(
        state: impl Fn() -> S + 'static,
        mut handle: impl FnMut(&mut S, PeerId, Bytes) -> Option<R> + Clone + 'static,
    ) -> Self {
        Self::replying(Wire::Bytes, state, move |state, peer, message| {
            Some(Reply::Now(handle(state, peer, message)?.into()))
        })
    }

    /// Sets the length in bytes above which a response is a failure, because a real caller would get an error.
    ///
    /// Default: that of a node, which is 10 MiB for a typed handler as in `typed_requests`, and 1 MiB for a
    /// [`responder`](Self::responder). A responder's limit must be below [`max_output`](Self::max_output).
    pub fn max_response_len(mut self, bytes: usize) -> Self {
        let make = self.make;
        self.make = Box::new(move || {
            let mut carrier = make();
            carrier.machine_mut().max_response_len = bytes;
            carrier
        });
        self
    }

    fn replying(
        wire: Wire,
        state: impl Fn() -> S + 'static,
        handle: impl FnMut(&mut S, PeerId, Bytes) -> Option<Reply> + Clone + 'static,
    ) -> Self {
        let mut fuzzer = Self::new(move || Handler::with_wire(wire, state(), Box::new(handle.clone())));
        fuzzer.settings.has_only_messages = true;
        fuzzer
    }
}

impl<M: Protocol + 'static> Fuzzer<M> {
    /// Fuzzes the machines that `make` returns. They must all behave the same.
    pub fn new<F>(make: impl Fn() -> M + 'static) -> Self
    where
        M: Runnable<F>,
    {
        let settings = Settings {
            rules: Rules::default(),
            partner: None,
            heap: None,
            has_size: false,
            capacity: 70_000,
            has_only_messages: false,
            allowed_panics: Vec::new(),
        };
        Self {
            make: Box::new(move || Carrier::new(make())),
            hooks: Vec::new(),
            settings,
            timeout: Duration::from_secs(20),
        }
    }

    /// Adds valid messages, without the length prefix. Peers send them as they are and with mutations.
    ///
    /// Give one of each kind, in the order of a conversation: peers often follow that order.
    ///
    /// Mutations put boundary values into fields, keep a length field right or make it lie, and quote ids and challenges
    /// from the machine's messages. Some messages are sent 300 times, and one input in 250 sends one 66,000 times.
    pub fn samples(mut self, messages: impl IntoIterator<Item: AsRef<[u8]>>) -> Self {
        self.settings.rules.format.samples.extend(messages.into_iter().map(|message| message.as_ref().to_vec()));
        self
    }

    /// Adds words that mutations insert, and from which peers build messages: magic bytes, keywords, special values.
    pub fn dictionary(mut self, words: impl IntoIterator<Item: AsRef<[u8]>>) -> Self {
        self.settings.rules.format.dictionary.extend(words.into_iter().map(|word| word.as_ref().to_vec()));
        self
    }

    /// Sets a function that corrects the checksum or signature of most messages before they are sent.
    ///
    /// It gets any bytes, also none.
    pub fn repair(mut self, repair: impl Fn(&mut Vec<u8>) + 'static) -> Self {
        self.settings.rules.format.repair = Some(Rc::new(repair));
        self
    }

    /// Plays the application: `command` is called between the steps of peers, with any bytes, also none.
    pub fn command(self, command: impl FnMut(&mut M, Instant, &[u8]) + Clone + 'static) -> Self {
        self.with_hook(move |hooks| hooks.command = Some(Box::new(command.clone())))
    }

    /// Passes each event of the machine to `handle`. By default, events are dropped.
    pub fn on_event(self, handle: impl FnMut(&mut M, Instant, M::Event) + Clone + 'static) -> Self {
        self.with_hook(move |hooks| hooks.on_event = Some(Box::new(handle.clone())))
    }

    /// Calls `check` whenever the machine has come to rest. It panics to report a failure.
    pub fn invariant(self, check: impl FnMut(&M) + Clone + 'static) -> Self {
        self.with_hook(move |hooks| hooks.invariant = Some(Box::new(check.clone())))
    }

    /// Makes peer 0 a real machine, of any type. It knows this one as `peer_id(9)`.
    ///
    /// The two talk, while their messages are mutated, dropped, repeated, reordered and replayed in both directions.
    /// The partner brings its samples, dictionary, command, event handler, invariant and size. Its other settings are
    /// ignored, and a failure of it counts, too.
    ///
    /// A real connection changes no message, but a hostile peer can. So assert only what must hold against any peer. To
    /// find an echo loop, give the machine a copy of itself.
    ///
    /// The channels and requests of a host are machines too. A partner writes the frames around their bodies, and your
    /// code goes into [`on_event`](Self::on_event).
    pub fn partner<P: Protocol + 'static>(mut self, partner: Fuzzer<P>) -> Self {
        let format = partner.settings.rules.format.clone();
        self.settings.has_size |= partner.settings.has_size;
        self.settings.partner = Some(Box::new(move || partner.subject()));
        self.samples(format.samples).dictionary(format.dictionary)
    }

    /// Looks for leaks with a measure of the machine's memory, such as the number of entries in its tables and queues.
    ///
    /// A few steps of each input are repeated, a second apart: unchanged, by ever new peers, with a counter in the
    /// messages, or while no peer reads. It is a failure if the size still grows after [`capacity`](Self::capacity)
    /// repetitions. [`run`](Self::run) leaves this out, because it is slow.
    pub fn size(mut self, size: impl FnMut(&M) -> usize + Clone + 'static) -> Self {
        self.settings.has_size = true;
        self.with_hook(move |hooks| hooks.size = Some(Box::new(size.clone())))
    }

    /// Looks for leaks as [`size`](Self::size) does, with an allocator that counts. Also finds huge allocations.
    ///
    /// `measure` calls its argument once. It returns the bytes that the call has left allocated on this thread, and the
    /// most that it had allocated. With the crate `allocation-counter`:
    ///
    /// ```
    /// # let _ = septa_core::testing::fuzz::Fuzzer::parser(|_| true)
    /// .heap(|work| {
    ///     let counts = allocation_counter::measure(work);
    ///     (counts.bytes_current, counts.bytes_max)
    /// })
    /// # ;
    /// ```
    pub fn heap(mut self, measure: impl Fn(&mut dyn FnMut()) -> (i64, u64) + 'static) -> Self {
        self.settings.heap = Some(Box::new(measure));
        self
    }

    /// Sets the most entries that a bounded table or queue of the machine can hold.
    ///
    /// Default: 70,000. Raising it makes a leak take longer to prove.
    pub fn capacity(mut self, entries: usize) -> Self {
        self.settings.capacity = entries;
        self
    }

    /// Sets the most bytes that can be sent while no input comes and no time passes.
    ///
    /// A message or an event counts as at least 256 bytes, and a round trip as 1024. One step can allocate four times
    /// the limit. Default: 16 MiB. Raising it makes endless output take longer to prove.
    pub fn max_output(mut self, bytes: usize) -> Self {
        self.settings.rules.max_output = bytes;
        self
    }

    /// Sets the real time after which a call of the machine counts as an endless loop.
    ///
    /// [`check`](Self::check) and [`replay`](Self::replay) then print the run and end the process. Default: 20 s. Raise
    /// it in a debugger.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Lets spawned tasks and threads panic with a message that contains `text`. The empty text allows every message.
    ///
    /// Each call adds a text. A panic that unwinds out of your handler or machine is always a failure. One that your own
    /// `catch_unwind` stops outside of any task or thread needs no permission, unless the program has no symbols.
    pub fn allow_spawned_panics(mut self, text: &str) -> Self {
        self.settings.allowed_panics.push(text.into());
        self
    }

    /// Runs a random input for each of these seeds. For a test: it needs neither nightly Rust nor libFuzzer.
    ///
    /// A check that takes more than 10 s shows its progress on stderr. The environment chooses seeds as in the simulator:
    ///
    /// | variable | effect |
    /// |---|---|
    /// | `SEPTA_SEED=N` | runs one seed |
    /// | `SEPTA_SEEDS=A..B` | runs these seeds instead of the test's |
    /// | `SEPTA_MINUTES=M` | starts no seed after this time; without `SEPTA_SEEDS`, goes on until then |
    /// | `SEPTA_SHARD=I/N` | runs one of N equal parts of the seeds, counted from 0 |
    /// | `SEPTA_TRACE=1` | prints each step before it is taken |
    /// | `RUST_BACKTRACE=1` | adds the backtrace of a panic to the report |
    ///
    /// On Unix, a child process (`sh`) prints the current run if this process aborts, as after a stack overflow.
    ///
    /// # Panics
    /// A run has failed. The message has the cause, the smallest run that shows it, and the command that replays it.
    ///
    /// Also if nothing was tested: there are no seeds, or the machine has refused every message. And if the value of a
    /// variable cannot be read.
    #[track_caller]
    pub fn check(&self, seeds: Range<u64>) {
        let seeds = Seeds::choose(seeds);
        if seeds.is_empty() {
            return warn("this shard has no seeds, so nothing was run");
        }

        let command = test_command();
        let name = |index: usize| {
            let seed = seeds.get(index);
            (format!("seed {seed}"), format!("SEPTA_SEED={seed} {command}"))
        };
        let (count, tally) = self.search(seeds.iter().map(|seed| (seed, random_input(seed))), seeds.count(), name);
        let Tally { accepted, refused, .. } = tally;
        eprintln!("{count} inputs passed; {accepted} messages of hostile peers were accepted, {refused} refused");
        warn_of_gaps(&self.settings, tally);
        assert!(
            accepted > 0 || refused < MIN_JUDGED || self.settings.partner.is_some(),
            "all {refused} messages were refused, so only the first check of the parser was tested; \
             give the fuzzer valid `samples` or a `partner`, or `examples` if the handler is typed"
        );
    }

    /// Runs one input: the body of a target for `cargo fuzz`. Bytes beyond [`MAX_INPUT`] are ignored.
    ///
    /// # Panics
    /// The run has failed. The message has the cause and the smallest run that shows it, also under libFuzzer.
    #[track_caller]
    pub fn run(&self, data: &[u8]) {
        let make = || self.subject();
        let log = Log::new();
        let progress = Progress::default();
        let outcome = Search::new(&make, &self.settings, &log, &progress).input(&data[..data.len().min(MAX_INPUT)]);
        if let Err(finding) = outcome {
            panic!("{}", report("this input", &finding, "`Fuzzer::replay` on the file that libFuzzer saves"));
        }
    }

    /// Runs the input in a file, or each one in a folder: an artifact or a corpus of `cargo fuzz`.
    ///
    /// An input means the same only as long as the samples, the dictionary and the closures do.
    ///
    /// # Panics
    /// A run has failed, as in [`check`](Self::check). Also if there is no input, or it cannot be read.
    #[track_caller]
    pub fn replay(&self, path: impl AsRef<Path>) {
        let path = path.as_ref();
        let mut files: Vec<_> = match fs::read_dir(path) {
            Ok(entries) => entries.map(|entry| entry.expect("the folder can be read").path()).collect(),
            Err(_) => vec![path.into()],
        };
        files.sort();
        assert!(!files.is_empty(), "there is no input to run");
        let inputs = files.iter().map(|file| {
            let mut data = fs::read(file).unwrap_or_else(|error| panic!("cannot read {}: {error}", file.display()));
            data.truncate(MAX_INPUT);
            (data.iter().copied().map(u64::from).sum(), data)
        });
        let command = test_command();
        self.search(inputs, Some(files.len() as u64), |index| (format!("{}", files[index].display()), command.clone()));
    }

    /// Returns the number of inputs that have passed, and the tally of their messages.
    ///
    /// `count` is the number of inputs, if it is known. `name` returns the name of the input with an index, and the command that replays it.
    #[track_caller]
    fn search(
        &self,
        inputs: impl Iterator<Item = (u64, Vec<u8>)>,
        count: Option<u64>,
        name: impl Fn(usize) -> (String, String) + Sync,
    ) -> (usize, Tally) {
        let make = || self.subject();
        let log = Log::new();
        let progress = Progress::default();
        let mut search = Search::new(&make, &self.settings, &log, &progress);
        let mut outcome = Ok(None);
        let replay = || {
            let (input, command) = name(progress.get().0);
            format!("replay {input} with\n  {command}")
        };
        let begin = || {
            log.set_heading(format!("\nthe process has ended while a fuzzer ran; {}\nthe run so far:\n", replay()));
        };
        log.open_journal();
        watchdog::watch(self.timeout, &log, replay, || {
            progress.show_during(|index| name(index).0, count, || outcome = search.inputs(inputs, begin));
        });
        log.close_journal();

        match outcome {
            Err(finding) => {
                let (input, command) = name(search.index);
                panic!("{}", report(&input, &finding, &command));
            }
            Ok(Some(Panic { place, message, .. })) => warn(&format!(
                "a thread has panicked at {place}: {message}; no run causes that reliably, so it may be another test's"
            )),
            Ok(None) => {}
        }
        (search.count, search.tally)
    }

    fn with_hook(mut self, install: impl Fn(&mut Hooks<'static, M>) + 'static) -> Self {
        self.hooks.push(Box::new(install));
        self
    }

    fn subject(&self) -> Box<dyn Subject> {
        let mut hooks = Hooks::default();
        self.hooks.iter().for_each(|install| install(&mut hooks));
        Box::new(Hosted { carrier: (self.make)(), hooks })
    }
}

impl<M: Protocol> fmt::Debug for Fuzzer<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fuzzer").finish_non_exhaustive()
    }
}

fn random_input(seed: u64) -> Vec<u8> {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&seed.to_le_bytes());
    let mut random = Seed::from_bytes(key).public_stream();
    let mut data = vec![0; 256 << (random.next_u64() % 4)];
    random.fill(&mut data);
    data
}
