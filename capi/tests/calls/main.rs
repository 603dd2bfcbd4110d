//! The safe layer and the C functions, with hosts that are joined in memory.

/// Removes the first matching event of an end, and evaluates to an expression of its fields.
macro_rules! take {
    ($end:expr, $pattern:pat => $result:expr) => {{
        let found = $end.events.iter().cloned().enumerate().find_map(|(index, event)| match event {
            $pattern => Some((index, $result)),
            _ => None,
        });
        let (index, result) = found.unwrap_or_else(|| panic!("no {} in {:?}", stringify!($pattern), $end.events));
        $end.events.remove(index);
        result
    }};
}

mod absent;
mod delivery;
mod dht;
mod failover;
#[cfg(feature = "capi")]
mod ffi;
#[cfg(all(unix, feature = "capi"))]
mod freeing;
mod messages;
mod network;
mod pair;
mod peers;
mod setup;
mod streams;
mod udp;
