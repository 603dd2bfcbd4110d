//! The exports. Each calls the method of [`Host`] that has its name.

use std::{mem, time::Duration};

use septa_capi::{BUFFER, ErrorKind, Host, parse_peer};
use zeroize::Zeroizing;

use crate::{
    events,
    exchange::{Number, call, fields},
};

/// Defines exports whose first parameter is the time in milliseconds.
macro_rules! exports {
    (|$host:ident, $now:ident, $io:ident| $($name:ident($($number:ident),*) => $body:expr,)*) => {$(
        #[unsafe(no_mangle)]
        #[allow(unused_variables, clippy::unit_arg, reason = "all bodies have one frame")]
        extern "C" fn $name(millis: f64, $($number: u64),*) -> f64 {
            call(&|host, $io| {
                let ($host, $now) = (host.as_mut().ok_or(ErrorKind::State)?, (millis * 1e6) as u64);
                Ok(Number::number($body))
            })
        }
    )*};
}

/// Takes a seed and optionally a key. Returns the peer id and the key, which the caller wipes.
#[unsafe(no_mangle)]
extern "C" fn create(_millis: f64, unix_millis: u64) -> f64 {
    call(&|host, io| {
        let secrets = Zeroizing::new(mem::take(&mut io.arguments));
        let seed = secrets[0].as_slice().try_into().map_err(|_| ErrorKind::Invalid)?;
        let key = secrets.get(1).map(Vec::as_slice);
        let host = host.insert(Host::new(key, seed, Duration::from_millis(unix_millis))?);
        fields(&[&host.peer_id()]);
        Ok(io.put(&host.key()).number())
    })
}

exports! { |host, now, io|
    set(value) => host.set(io.text(0), value)?,
    start() => host.start(now)?,
    shutdown_gracefully(millis) => host.shutdown_gracefully(now, Duration::from_millis(millis))?,
    set_has_handlers(has_handlers) => host.set_has_handlers(has_handlers != 0)?,
    set_takes_reports(takes_reports) => host.set_takes_reports(takes_reports != 0)?,
    report_cut_handler() => drop(host.report_cut_handler(io.text(0))?),
    report_cut_calls() => drop(host.report_cut_calls()?),
    losses() => if let Some((error, _)) = host.losses()? { fields(&[&error]) },
    abandon_with_losses() => for loss in &host.abandon_with_losses()? { fields(&[loss]) },
    poll() => events::describe(host.poll_output(now, &mut io.data[..BUFFER])?.ok_or(ErrorKind::Blocked)?),
    timeout() => host.timeout(now)?.ok_or(ErrorKind::Blocked)?.as_micros() as u64,

    connected(socket) => host.connected(now, socket)?,
    failed(socket) => host.failed(now, socket, io.text(0))?,
    recv(socket) => host.recv(now, socket, &mut io.arguments[0])?,
    sent(socket) => host.sent(now, socket)?,

    peer_id_of() => fields(&[&parse_peer(io.text(0))?]),
    is_anonymous() => usize::from(Host::is_anonymous(io.text(0))),
    connect() => usize::from(host.connect(now, io.text(0))?),
    connect_anonymous() => fields(&[&host.connect_anonymous(now, io.text(0))?]),
    keep() => host.keep(now, io.text(0))?,
    disconnect() => host.disconnect(now, io.text(0))?,
    ping() => host.ping(now, io.text(0))?,

    serve() => host.serve(io.text(0))?,
    connect_and_open() => host.connect_and_open(now, io.text(0), io.text(1), 0)?,
    set_wait_for_ready(call, wait_for_ready) => host.set_wait_for_ready(call, wait_for_ready != 0)?,
    read(stream) => host.read(stream, &mut io.data)?,
    write(stream) => host.write(stream, &io.arguments[0])?,
    flushed(stream) => host.with_stream(stream, |mut stream| Ok(stream.flushed()?))?,
    finish(stream) => host.finish(stream)?,
    confirmed(stream) => host.confirmed(stream)?,
    is_cancelled(stream) => usize::from(host.is_cancelled(stream)?),
    excuse(stream) => host.excuse(stream)?,
    reset(stream, code) => host.reset(stream, code.try_into().map_err(|_| ErrorKind::Invalid)?)?,
    close(handle) => host.close(handle)?,
}

#[cfg(feature = "full")]
exports! { |host, now, io|
    bootstrap() => host.bootstrap(io.text(0).lines())?,
    relays() => host.relays(io.text(0).lines())?,
    relay_addresses() => for address in &host.relay_addresses()? { fields(&[address]) },

    receive(handle) => {
        let message = host.receive(handle)?;
        fields(&[&message.peer, &message.request]);
        io.put(&message.data)
    },

    channel() => host.channel(now, io.text(0))?,
    is_redialing() => usize::from(host.is_redialing(now, io.text(0))?),
    send(channel) => host.send(now, channel, io.text(0), &io.arguments[1])?,
    flush(channel) => host.flush(channel, io.text(0))?,
    set_at_least_once(channel, enabled) => host.set_at_least_once(channel, enabled != 0)?,
    take_returned(channel) => {
        let message = host.take_returned(channel)?;
        fields(&[&message.peer, &message.is_in_doubt]);
        io.put(&message.body)
    },

    requests() => host.requests(now, io.text(0))?,
    set_serving(name, is_serving) => host.set_serving(name, is_serving != 0)?,
    set_max_handlers(name, max) => host.set_max_handlers(name, max.try_into().unwrap_or(usize::MAX))?,
    connect_and_request(name, millis) => {
        host.connect_and_request(now, name, io.text(0), &io.arguments[1], Duration::from_millis(millis))?
    },
    respond(request) => host.respond(request, &io.arguments[0])?,
    refuse(request) => host.refuse(request, io.text(0))?,

    subscribe() => host.subscribe(now, io.text(0))?,
    publish(topic) => host.publish(now, topic, &io.arguments[0])?,
    subscribers(topic, count) => for peer in &host.subscribers(topic, count as usize)? { fields(&[peer]) },
}
