//! Channels and requests on the carrier, for the target `machine_carrier`.

use alloc::vec::Vec;
use core::{iter::from_fn, time::Duration};

use super::{any_machine::any_machine, input::Input};
use crate::{
    channel::{self, Channel, ChannelOptions, Pushed, Watermarks},
    requests::{RequestOptions, Requests, rpc},
    testing::{machines::PROBE, swarm::peer_id},
};

const WATERMARKS: Watermarks = Watermarks { high_messages: 4, low_messages: 1, high_bytes: 2048, low_bytes: 512 };

/// Whatever peers do, each queued message is counted as sent or as dropped.
pub(super) fn channel(mut input: Input<'_>) {
    let config = channel::Config {
        max_message_len: 700,
        watermarks: WATERMARKS,
        max_received_messages: 3,
        ..channel::Config::default()
    };
    let keep = Duration::from_secs(20);
    #[allow(clippy::needless_update, reason = "the feature `zstd` adds a field")]
    let options = ChannelOptions { config, max_peers: 3, max_received_bytes: 2048, keep, ..ChannelOptions::default() };
    let machine = match input.below(3) {
        0 => Channel::named(peer_id(9), "fuzz", options),
        1 => Channel::shared(peer_id(9), PROBE, options),
        _ => Channel::one_way(peer_id(9), PROBE, options),
    };
    let mut queued = 0;
    let stopped = any_machine(input.rest(), machine.unwrap(), |channel, _, bytes| match bytes {
        [255, 192..=255, ..] => channel.close(),
        [to @ 96..=255, body @ ..] => {
            let pushed = channel.try_send(peer_id(usize::from(to % 5)), body.repeat(40));
            queued += u64::from(pushed == Ok(Pushed::Queued));
        }
        // Rejects most messages.
        #[cfg(feature = "typed")]
        [64..96, ..] => _ = channel.recv_as::<u8>(crate::Format::Cbor),
        #[cfg(feature = "typed")]
        [60..64, ..] => channel.declare_format(crate::Format::Json),
        _ => _ = from_fn(|| channel.recv()).take(bytes.len()).count(),
    });
    let (sent, _) = stopped.machine().totals();
    assert_eq!((sent.sent_messages + sent.dropped.total(), sent.messages), (queued, 0));
}

/// Whatever peers do, the application holds no more requests than allowed, and none of its own stays open.
pub(super) fn requests(mut input: Input<'_>) {
    let config = rpc::Config {
        max_message_len: 700,
        watermarks: WATERMARKS,
        max_pending: 2,
        max_answering: 2,
        max_held: 2,
        max_waiting: 2,
        ..rpc::Config::default()
    };
    let options = RequestOptions {
        config,
        max_answering_in_all: 3,
        max_received_bytes: 32,
        max_received_bytes_in_all: 64,
        max_waiting_streams: 1,
        ..RequestOptions::default()
    };
    let kind = input.below(12);
    let is_typed = kind >= 9;
    let response_scale = if is_typed { 4000 } else { 60 };
    let machine = match kind % 3 {
        _ if is_typed => {
            let config = rpc::Config { max_message_len: rpc::PART_LEN, ..options.config };
            Requests::typed_with(peer_id(9), PROBE.as_str(), RequestOptions { config, ..options })
        }
        0 => Requests::named(peer_id(9), "fuzz", options),
        1 => Requests::exchanges(peer_id(9), PROBE, options),
        _ => Requests::unprefixed_exchanges(peer_id(9), PROBE, options),
    };
    let (mut asked, mut taken) = (Vec::new(), Vec::new());
    let stopped = any_machine(input.rest(), machine.unwrap(), |requests, now, bytes| {
        match bytes {
            [255, 192..=255, ..] => requests.close(),
            [to @ 160..=255, body @ ..] => {
                let timeout = Duration::from_secs(body.len() as u64);
                asked.extend(requests.request(now, peer_id(usize::from(to % 5)), body.repeat(40), timeout));
            }
            [144..160, ..] => {
                if let Some(id) = asked.pop() {
                    requests.cancel(id);
                }
            }
            [112..144, body @ ..] => {
                if let Some(id) = taken.pop() {
                    let _ = requests.respond(id, body.repeat(response_scale));
                }
            }
            [96..112, ..] => {
                if let Some(id) = taken.pop() {
                    let _ = requests.refuse(id, "no");
                }
            }
            _ => taken.extend(requests.next_request().map(|request| request.id)),
        }
        assert!(taken.len() <= 3 && taken.len() == requests.answering());
    });
    assert!((0..5).all(|peer| stopped.machine().stats(&peer_id(peer)).is_none()));
    assert!(taken.iter().all(|id| stopped.machine().is_cancelled(*id)));
}
