//! Spans of the crate `tracing`, and their context between processes.
//!
//! With the feature `tracing`, Septa opens the spans `dial`, `handshake`, `stream`, `request`, `serve_request`,
//! `lookup`, `cache_call`, `serve_cache_call` and `fetch`. Their target is `septa_trace`, and their level `DEBUG`. They
//! hold no payloads, no keys of a cache and no secrets.

#[cfg(feature = "tracing")]
use alloc::boxed::Box;
use core::panic::{RefUnwindSafe, UnwindSafe};

/// The fields of a [W3C `traceparent`](https://www.w3.org/TR/trace-context/).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(alias("traceparent", "SpanContext"))]
pub struct TraceContext {
    /// The trace.
    pub trace_id: [u8; 16],
    /// The caller's span.
    pub parent_id: [u8; 8],
    /// The lowest bit is set if the caller records the trace.
    pub flags: u8,
}

#[doc(hidden)]
impl TraceContext {
    /// The length on the wire.
    pub const LEN: usize = 25;

    /// Returns the three fields, one after the other.
    pub fn to_bytes(self) -> [u8; Self::LEN] {
        let mut bytes = [self.flags; Self::LEN];
        for (to, from) in bytes.iter_mut().zip(self.trace_id.into_iter().chain(self.parent_id)) {
            *to = from;
        }
        bytes
    }

    /// Reads the start of `bytes`. `None` if it is too short or an id is zero, which the standard forbids.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (&trace_id, rest) = bytes.split_first_chunk()?;
        let (&parent_id, rest) = rest.split_first_chunk()?;
        (trace_id != [0; 16] && parent_id != [0; 8]).then_some(Self { trace_id, parent_id, flags: *rest.first()? })
    }
}

/// Connects Septa's spans with a tracer, so that a trace continues at the peer.
///
/// A peer then chooses the trace of the span that serves it, and with most samplers also whether it is recorded. Use it
/// among peers that you trust with that.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Propagator {
    #[cfg(feature = "tracing")]
    context_of: fn(&tracing::Span) -> Option<TraceContext>,
    #[cfg(feature = "tracing")]
    set_parent: fn(&tracing::Span, TraceContext),
}

#[cfg(feature = "tracing")]
impl Propagator {
    /// Creates a propagator for any tracer. `set_parent` gets a span that has just been created.
    pub const fn new(
        context_of: fn(&tracing::Span) -> Option<TraceContext>,
        set_parent: fn(&tracing::Span, TraceContext),
    ) -> Self {
        Self { context_of, set_parent }
    }

    /// Returns the propagator for a subscriber with the layer of `tracing-opentelemetry` 0.34.
    #[cfg(feature = "opentelemetry")]
    pub const fn opentelemetry() -> Self {
        use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TraceState};
        use tracing_opentelemetry::OpenTelemetrySpanExt;

        Self::new(
            |span| {
                let context = span.context().span().span_context().clone();
                context.is_valid().then(|| TraceContext {
                    trace_id: context.trace_id().to_bytes(),
                    parent_id: context.span_id().to_bytes(),
                    flags: context.trace_flags().to_u8(),
                })
            },
            |span, TraceContext { trace_id, parent_id, flags }| {
                let trace = TraceId::from_bytes(trace_id);
                let parent = SpanId::from_bytes(parent_id);
                let remote = SpanContext::new(trace, parent, TraceFlags::new(flags), true, TraceState::NONE);
                // Fails if no layer of OpenTelemetry has the span, which then has no trace to join.
                let _ = span.set_parent(opentelemetry::Context::new().with_remote_span_context(remote));
            },
        )
    }
}

/// A span that ends when it is dropped. Empty without the feature `tracing`. For Septa's crates.
#[derive(Default, Debug)]
pub struct Span(#[cfg(feature = "tracing")] Option<Box<tracing::Span>>);

// Enabling a feature must not take these traits from the machines. A subscriber copes with panics by itself.
impl UnwindSafe for Span {}
impl RefUnwindSafe for Span {}

#[cfg_attr(not(feature = "tracing"), allow(unused_variables))]
impl Span {
    /// Ends the span with an outcome, unless it has ended.
    #[inline]
    pub fn end(&mut self, outcome: Result<&'static str, &'static str>) {
        #[cfg(feature = "tracing")]
        if let Some(span) = self.0.take() {
            span.record("outcome", outcome.unwrap_or_else(|code| code));
            span.record("otel.status_code", outcome.err().map(|_| "error"));
        }
    }

    /// Returns the context to send to a peer.
    #[inline]
    pub fn context(&self, propagator: Option<Propagator>) -> Option<TraceContext> {
        #[cfg(feature = "tracing")]
        if let (Some(span), Some(propagator)) = (&self.0, propagator) {
            return (propagator.context_of)(span);
        }
        None
    }

    /// Makes a new span a child of the peer's.
    #[inline]
    pub fn set_parent(&self, propagator: Option<Propagator>, context: Option<TraceContext>) {
        #[cfg(feature = "tracing")]
        if let (Some(span), Some(propagator), Some(context)) = (&self.0, propagator, context) {
            (propagator.set_parent)(span, context);
        }
    }

    /// Keeps a span if a subscriber wants it.
    #[cfg(feature = "tracing")]
    #[inline]
    pub fn new(span: tracing::Span) -> Self {
        Self((!span.is_disabled()).then(|| Box::new(span)))
    }

    /// Returns another handle to the span.
    #[cfg(feature = "tracing")]
    pub fn handle(&self) -> tracing::Span {
        self.0.as_deref().cloned().unwrap_or_else(tracing::Span::none)
    }
}

/// Opens a [`Span`] with a name and a kind of OpenTelemetry: `span!("dial", "client", peer = peer)`.
///
/// Its parent is the caller's current span, unless `parent: &span,` comes first; with an empty span it has none. A child
/// keeps its parent from ending, so a span that lives long must have none. The values are as for [`log!`](crate::log).
#[cfg(feature = "tracing")]
#[macro_export]
macro_rules! span {
    ($(parent: $parent:expr,)? $name:literal, $kind:literal $(, $field:ident = $value:expr)* $(,)?) => {{
        use $crate::logging::tracing::{self, Level, field::Empty, level_filters::LevelFilter};
        if Level::DEBUG <= LevelFilter::current() {
            $crate::trace::Span::new(tracing::span!(
                target: "septa_trace",
                $(parent: $parent.handle().id(),)?
                Level::DEBUG,
                $name,
                $($field = %$crate::logging::Escaped(&$value),)*
                otel.kind = $kind,
                otel.status_code = Empty,
                outcome = Empty
            ))
        } else {
            $crate::trace::Span::default()
        }
    }};
}

/// Without the feature `tracing`, only checks the types of the values.
#[cfg(not(feature = "tracing"))]
#[macro_export]
macro_rules! span {
    ($(parent: $parent:expr,)? $name:literal, $kind:literal $(, $field:ident = $value:expr)* $(,)?) => {{
        if false {
            $(let _: &$crate::trace::Span = $parent;)?
            $(let _ = $crate::logging::Escaped(&$value);)*
        }
        $crate::trace::Span::default()
    }};
}
