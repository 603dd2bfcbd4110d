//! Settings by name, so that a new one does not change the ABI. `septa.h` describes them.

use std::{sync::Arc, time::Duration};

use septa_core::{channel, connection, node, yamux};

use crate::{ErrorKind, Result};

#[derive(Debug)]
pub(crate) struct Settings {
    node: node::Config,
    connection: connection::Config,
    yamux: yamux::Config,
    max_inbound: Option<usize>,
    /// Maximum number of streams that the program has not closed. Stops peers that connect again and again from filling
    /// the memory of a program that forgets streams. Default: all streams of all connections at their default limits.
    pub(crate) max_held_streams: usize,
    pub(crate) max_message_len: usize,
    keep_alive: yamux::KeepAlive,
    pub(crate) nat: septa_nat::Config,
    serve_relay: bool,
    #[cfg(not(target_os = "unknown"))]
    pub(crate) congestion: Option<connection::Congestion>,
    #[cfg(not(target_os = "unknown"))]
    pub(crate) several_sockets: Option<bool>,
}

/// The place of a setting.
enum Field<'a> {
    Size(&'a mut usize),
    OptionalSize(&'a mut Option<usize>),
    Count(&'a mut u32),
    Millis(&'a mut Duration),
    Switch(&'a mut bool),
    #[cfg(not(target_os = "unknown"))]
    OptionalSwitch(&'a mut Option<bool>),
    #[cfg(not(target_os = "unknown"))]
    Congestion(&'a mut Option<connection::Congestion>),
}

impl Default for Settings {
    fn default() -> Self {
        let (node, yamux) = (node::Config::default(), yamux::Config::default());
        let max_held_streams = node.max_connections * yamux.max_streams;
        let (connection, nat) = Default::default();
        Self {
            node,
            connection,
            yamux,
            max_inbound: None,
            max_held_streams,
            max_message_len: channel::Config::default().max_message_len,
            keep_alive: yamux::KeepAlive::default(),
            nat,
            serve_relay: false,
            #[cfg(not(target_os = "unknown"))]
            congestion: None,
            #[cfg(not(target_os = "unknown"))]
            several_sockets: None,
        }
    }
}

impl Settings {
    /// Returns the defaults of a page, whose memory never shrinks and which cannot punch holes.
    #[cfg(target_os = "unknown")]
    pub(crate) fn of_page() -> Self {
        const MIB: usize = 1024 * 1024;
        let memory = yamux::MemoryPool::new(yamux::MemoryLimits { window_loans: 32 * MIB, hard_cap: 64 * MIB });
        let yamux = yamux::Config {
            max_streams: 128,
            max_window: 16 * MIB as u32,
            memory_budget: 64 * MIB,
            memory,
            ..Default::default()
        };
        let nat = septa_nat::Config { hole_punching: false, allow_limited_relays: true, ..Default::default() };
        Self { yamux, nat, max_held_streams: 4096, ..Self::default() }
    }

    // Inlined, the search by name is unrolled, and LLVM's constraint elimination then takes minutes at opt-level 3.
    #[inline(never)]
    fn fields(&mut self) -> Vec<(&'static str, Field<'_>)> {
        let Self { node, connection, yamux, max_inbound, max_held_streams, nat, serve_relay, .. } = self;
        vec![
            ("max_connections", Field::Size(&mut node.max_connections)),
            ("max_inbound", Field::OptionalSize(max_inbound)),
            ("max_per_prefix", Field::Count(&mut node.max_per_prefix)),
            ("max_pending_inbound", Field::Size(&mut node.max_pending_inbound)),
            ("max_pending_per_prefix", Field::Size(&mut node.max_pending_per_prefix)),
            ("connect_burst", Field::Count(&mut node.connect_rates.prefix.burst)),
            ("connect_interval_ms", Field::Millis(&mut node.connect_rates.prefix.interval)),
            ("handshake_burst", Field::Count(&mut node.handshake_rates.prefix.burst)),
            ("handshake_interval_ms", Field::Millis(&mut node.handshake_rates.prefix.interval)),
            ("max_dials", Field::Size(&mut node.max_dials)),
            ("dial_timeout_ms", Field::Millis(&mut node.dial_timeout)),
            ("upgrade_timeout_ms", Field::Millis(&mut connection.upgrade_timeout)),
            ("negotiation_timeout_ms", Field::Millis(&mut connection.negotiation_timeout)),
            ("write_stall_timeout_ms", Field::Millis(&mut connection.write_stall_timeout)),
            ("drain_timeout_ms", Field::Millis(&mut connection.drain_timeout)),
            ("keep_alive_interval_ms", Field::Millis(&mut self.keep_alive.interval)),
            ("keep_alive_timeout_ms", Field::Millis(&mut self.keep_alive.timeout)),
            ("max_message_len", Field::Size(&mut self.max_message_len)),
            ("max_streams", Field::Size(&mut yamux.max_streams)),
            ("max_held_streams", Field::Size(max_held_streams)),
            ("send_quota", Field::Size(&mut yamux.send_quota)),
            ("max_window", Field::Count(&mut yamux.max_window)),
            ("memory_budget", Field::Size(&mut yamux.memory_budget)),
            ("hole_punching", Field::Switch(&mut nat.hole_punching)),
            ("allow_limited_relays", Field::Switch(&mut nat.allow_limited_relays)),
            ("serve_relay", Field::Switch(serve_relay)),
            #[cfg(not(target_os = "unknown"))]
            ("congestion", Field::Congestion(&mut self.congestion)),
            #[cfg(not(target_os = "unknown"))]
            ("several_sockets", Field::OptionalSwitch(&mut self.several_sockets)),
        ]
    }

    pub(crate) fn set(&mut self, name: &str, value: u64) -> Result<()> {
        let mut fields = self.fields();
        let Some((_, field)) = fields.iter_mut().find(|(known, _)| *known == name) else {
            let names = fields.iter().map(|(known, _)| *known).collect::<Vec<_>>().join(", ");
            return Err(ErrorKind::Unknown.because(format_args!("there is no setting {name:?}; there are {names}")));
        };
        let too_large = |_| ErrorKind::Invalid.because(format_args!("{value} is too large for {name}"));
        let switch = || match value {
            0 | 1 => Ok(value == 1),
            _ => Err(ErrorKind::Invalid.because(format_args!("{name} is 0 or 1"))),
        };
        match field {
            Field::Size(size) => **size = value.try_into().map_err(too_large)?,
            Field::OptionalSize(size) => **size = Some(value.try_into().map_err(too_large)?),
            Field::Count(count) => **count = value.try_into().map_err(too_large)?,
            Field::Millis(time) => **time = Duration::from_millis(value),
            Field::Switch(is_on) => **is_on = switch()?,
            #[cfg(not(target_os = "unknown"))]
            Field::OptionalSwitch(is_on) => **is_on = Some(switch()?),
            #[cfg(not(target_os = "unknown"))]
            Field::Congestion(congestion) => {
                **congestion = match value {
                    0 => None,
                    1 => Some(connection::Congestion::Cubic),
                    2 => Some(connection::Congestion::Bbr),
                    _ => {
                        return Err(
                            ErrorKind::Invalid.because("congestion is SEPTA_CUBIC, SEPTA_BBR, or 0 for the default")
                        );
                    }
                };
            }
        }
        Ok(())
    }

    /// Returns the node's configuration. Limits that depend on a setting follow it, so that one change is enough.
    pub(crate) fn node(&self) -> node::Config {
        let (mut node, default) = (self.node.clone(), node::Config::default());
        let scaled = |limit: usize| self.node.max_connections.saturating_mul(limit).div_ceil(default.max_connections);
        node.max_inbound = self.max_inbound.unwrap_or(scaled(default.max_inbound));
        node.high_watermark = scaled(default.high_watermark);
        node.low_watermark = scaled(default.low_watermark);
        for rates in [&mut node.connect_rates, &mut node.handshake_rates] {
            rates.overall.burst = rates.overall.burst.max(rates.prefix.burst);
            rates.overall.interval = rates.overall.interval.min(rates.prefix.interval);
        }
        node
    }

    pub(crate) fn nat(&self) -> septa_nat::Config {
        septa_nat::Config { serve_relay: self.serve_relay.then(Default::default), ..self.nat.clone() }
    }

    pub(crate) fn connection(&self) -> connection::Config {
        let yamux = yamux::Config { keep_alive: Some(self.keep_alive), ..self.yamux.clone() };
        connection::Config { yamux: Arc::new(yamux), ..self.connection.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_lists_every_setting_with_its_default() {
        let header = include_str!("../assets/capi/include/septa.h");
        let table = header.lines().skip_while(|line| !line.ends_with("Names and defaults:")).skip(2);
        let listed = table.map_while(|line| {
            let mut words = line.split_whitespace().skip(1);
            Some((words.next()?, words.next()?.to_owned()))
        });
        let mut settings = Settings::default();
        assert_eq!(settings.node(), node::Config::default());
        settings.max_inbound = Some(settings.node().max_inbound);
        let defaults = settings.fields().into_iter().map(|(name, field)| match field {
            Field::Size(size) => (name, size.to_string()),
            Field::OptionalSize(size) => (name, size.unwrap().to_string()),
            Field::Count(count) => (name, count.to_string()),
            Field::Millis(time) => (name, time.as_millis().to_string()),
            Field::Switch(is_on) => (name, u8::from(*is_on).to_string()),
            Field::OptionalSwitch(is_on) => (name, is_on.map_or("unset".to_owned(), |it| u8::from(it).to_string())),
            Field::Congestion(chosen) => (name, chosen.map_or("0", connection::Congestion::name).to_owned()),
        });
        assert_eq!(listed.collect::<Vec<_>>(), defaults.collect::<Vec<_>>());
    }
}
