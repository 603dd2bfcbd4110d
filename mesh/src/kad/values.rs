//! Settings for values.

use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};
use core::{cmp::Ordering, time::Duration};

use super::{K, Key, QueryError, Store, Validator, pending::HARD_DEADLINE, wire::MAX_RECEIVED_LEN};

/// As in the store of rust-libp2p.
pub(super) const DEFAULT_MAX_LEN: usize = 65 * 1024;
/// Room in a message for the key and the closer peers, beside the longest value.
const ENVELOPE_LEN: usize = 64 * 1024;
/// The slowest transfer of a value that does not time out, in bytes a second.
const MIN_RATE: usize = 128 * 1024;
/// The unit of a lifetime on the wire.
const SECOND: Duration = Duration::from_secs(1);

/// Which values a node accepts, and how it stores and publishes them.
///
/// The default has no validator. Such a node stores no values, and puts and gets them unchecked. A node with validators
/// puts, gets and stores only the keys that one of them covers.
#[derive(Debug)]
#[must_use]
pub struct Values {
    namespaces: BTreeMap<Vec<u8>, Validator>,
    fallback: Option<Validator>,
    pub(super) copies: usize,
    pub(super) lifetime: Duration,
    republishes: bool,
    interval: Option<Duration>,
    pub(super) reads_back: bool,
    pub(super) max_len: usize,
    pub(super) max_bytes: usize,
    pub(super) max_bytes_per_peer: usize,
    pub(super) store: Option<Box<dyn Store>>,
    pub(super) guard: Guard,
}

/// Calls the application's code; see [`Values::guarded_by`].
#[derive(Debug)]
pub(super) struct Guard(fn(&mut dyn FnMut()));

impl Guard {
    /// Returns the result of `function`, or `None` if the guard has caught its panic.
    pub(super) fn call<T>(&self, function: impl FnOnce() -> T) -> Option<T> {
        let mut function = Some(function);
        let mut result = None;
        (self.0)(&mut || {
            if let Some(function) = function.take() {
                result = Some(function());
            }
        });
        result
    }
}

impl Default for Values {
    fn default() -> Self {
        Self {
            namespaces: BTreeMap::new(),
            fallback: None,
            copies: K,
            lifetime: Duration::from_secs(48 * 3600),
            republishes: true,
            interval: None,
            reads_back: true,
            max_len: DEFAULT_MAX_LEN,
            max_bytes: 32 * 1024 * 1024,
            max_bytes_per_peer: usize::MAX,
            store: None,
            guard: Guard(|call| call()),
        }
    }
}

impl Values {
    /// Accepts any value for any key, as rust-libp2p does. Every peer can overwrite every value.
    pub fn any() -> Self {
        Self::default().fallback(Validator::any())
    }

    /// Sets the validator of the keys that start with `/<name>/`. If several names fit, the longest counts.
    #[doc(alias = "NamespacedValidator")]
    pub fn namespace(mut self, name: &str, validator: Validator) -> Self {
        self.namespaces.insert(["/", name.trim_matches('/'), "/"].concat().into_bytes(), validator);
        self
    }

    /// Sets the validator of the keys that are in no [namespace](Self::namespace).
    pub fn fallback(mut self, validator: Validator) -> Self {
        self.fallback = Some(validator);
        self
    }

    /// Sets the number of servers that get a value, clamped to 1 to 20. Fewer lose it sooner. Default: 20.
    #[doc(alias = "set_replication_factor")]
    pub fn copies(mut self, copies: usize) -> Self {
        self.copies = copies.clamp(1, K);
        self
    }

    /// Sets how long a value lasts after a put, in whole seconds and at least one. [`Duration::MAX`] is for ever.
    ///
    /// The shorter of the sender's and the server's lifetime counts. go and js ignore the sender's. Default: 48 hours.
    #[doc(alias("ttl", "set_record_ttl", "MaxRecordAge"))]
    pub fn lifetime(mut self, lifetime: Duration) -> Self {
        self.lifetime = lifetime.max(SECOND);
        self
    }

    /// Sets how often this node puts its values again, at most once a second. With `None`, it does not keep them.
    ///
    /// Default: 22 hours, and in proportion less for a lifetime below 48 hours.
    #[doc(alias = "set_publication_interval")]
    pub fn republish(mut self, interval: Option<Duration>) -> Self {
        self.republishes = interval.is_some();
        self.interval = interval.map(|interval| interval.max(SECOND));
        self
    }

    /// Sets whether a put counts a server only once it has returned the value. Default: true.
    ///
    /// With a filter, rust-libp2p also confirms the values that it drops. Turning it off halves the traffic
    /// of a put, and suits servers that store a value long after confirming it.
    pub fn read_back(mut self, reads_back: bool) -> Self {
        self.reads_back = reads_back;
        self
    }

    /// Sets the maximum length of a value in bytes. Each stream can hold that much memory. Default: 65 KiB.
    ///
    /// By default, rust-libp2p reads no message above 16 KiB.
    #[doc(alias("max_value_bytes", "set_max_packet_size"))]
    pub fn max_len(mut self, bytes: usize) -> Self {
        self.max_len = bytes;
        self
    }

    /// Sets the size of the built-in store. Stops a crowd from filling memory. Default: 32 MiB.
    ///
    /// A value counts with its key and 1 KiB more. One sender can use all free room. In a full store, a new value
    /// displaces those of the sender that has the most, but every sender keeps a hundredth of the store.
    pub fn max_bytes(mut self, bytes: usize) -> Self {
        self.max_bytes = bytes;
        self
    }

    /// Sets how much of the built-in store one sender can use, even while it has room. Default: no limit.
    pub fn max_bytes_per_peer(mut self, bytes: usize) -> Self {
        self.max_bytes_per_peer = bytes;
        self
    }

    /// Replaces the built-in store. It gets only the values that a validator has accepted.
    pub fn store(mut self, store: impl Store + 'static) -> Self {
        self.store = Some(Box::new(store));
        self
    }

    /// Calls the validators and the store through `guard`, so that a scheduler with `std` can catch their panics.
    #[doc(hidden)]
    pub fn guarded_by(mut self, guard: fn(&mut dyn FnMut())) -> Self {
        self.guard = Guard(guard);
        self
    }

    /// Calls a function of a validator. If the guard catches a panic, returns `refusal`.
    pub(super) fn call<T>(&self, refusal: T, function: impl Fn() -> T) -> T {
        self.guard.call(function).unwrap_or(refusal)
    }

    fn has_validators(&self) -> bool {
        self.fallback.is_some() || !self.namespaces.is_empty()
    }

    pub(super) fn validator(&self, key: &Key) -> Option<&Validator> {
        let namespace = self.namespaces.iter().rfind(|(prefix, _)| key.as_bytes().starts_with(prefix));
        namespace.map(|(_, validator)| validator).or(self.fallback.as_ref())
    }

    /// Fails for a key that no validator covers, so that a mistyped namespace does not turn the checks off.
    pub(super) fn check_key(&self, key: &Key) -> Result<(), QueryError> {
        if self.has_validators() && self.validator(key).is_none() { Err(QueryError::NoValidator) } else { Ok(()) }
    }

    pub(super) fn check_value(&self, key: &Key, value: &[u8]) -> Result<(), QueryError> {
        if value.len() > self.max_len {
            return Err(QueryError::TooLong { max: self.max_len });
        }
        match self.validator(key) {
            Some(validator) if !self.call(false, || (validator.is_valid)(key, value)) => Err(QueryError::InvalidValue),
            _ => Ok(()),
        }
    }

    /// Ranks two valid values.
    pub(super) fn compare(&self, key: &Key, first: &[u8], second: &[u8]) -> Ordering {
        match self.validator(key) {
            Some(validator) if first != second => self.call(Ordering::Less, || (validator.compare)(key, first, second)),
            _ => Ordering::Equal,
        }
    }

    /// By default less than half the lifetime, so that one round can fail.
    pub(super) fn republish_interval(&self) -> Option<Duration> {
        let default = self.lifetime.checked_div(48)?.min(Duration::from_secs(3600)).saturating_mul(22);
        self.republishes.then_some(self.interval.unwrap_or(default))
    }

    pub(super) fn max_message_len(&self) -> usize {
        self.max_len.saturating_add(ENVELOPE_LEN).max(MAX_RECEIVED_LEN)
    }
}

/// The timeout of a request that can move a value of `len` bytes.
pub(super) fn transfer_timeout(len: usize) -> Duration {
    const MAX_EXTRA_SECONDS: usize = 50;
    HARD_DEADLINE.saturating_add(Duration::from_secs((len / MIN_RATE).min(MAX_EXTRA_SECONDS) as u64))
}
