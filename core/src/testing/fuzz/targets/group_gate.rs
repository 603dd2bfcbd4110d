//! Saved keys, and a gate against a model of which peers have proved the key.

use alloc::vec::Vec;
use core::{iter, time::Duration};

use super::Input;
use crate::{
    Instant, Role,
    group::{Event, Gate, Group, Key},
    machine::{Arrival, Machine, Out, Peer, Protocol},
    testing::{
        machines::{Messages, Probe, Seen},
        swarm::peer_id,
    },
};

/// A connected peer, as the model knows it.
struct Modelled {
    binding: [u8; 32],
    is_member: bool,
    is_greeted: bool,
}

fn group(name: &str, key: u8) -> Group {
    Group::new(name, Key::from_bytes([key; 32]))
}

/// Messages pass a [`Gate`], in either direction, exactly while the peer's latest proof was valid.
pub fn group_gate(data: &[u8]) {
    if let Ok(key) = Key::from_saved(data) {
        assert_eq!(*key.to_hex().parse::<Key>().unwrap().to_hex(), *key.to_hex());
    }
    let (input, mut now) = (&mut Input::new(data), Instant::EPOCH);
    let ours = group("ours", 0).with_second_key(Key::from_bytes([1; 32]));
    let gate = &mut Gate::new(Probe::<Messages>::default(), Some(ours)).unwrap();
    let mut peers = [None, None, None];
    while !input.is_empty() {
        let peer = Peer(input.below(peers.len()));
        let model = peers[peer.0].get_or_insert_with(|| connect(gate, now, peer, [input.byte(); 32]));
        let mut expected = None;
        match input.below(8) {
            0 => {
                gate.handle_gone(now, peer);
                gate.handle_disconnected(now, &peer_id(peer.0));
                peers[peer.0] = None;
            }
            1 => {
                gate.handle_reopened(now, peer);
                model.is_greeted = false;
            }
            2 => {
                now = now.saturating_add(Duration::from_secs(input.below(16) as u64));
                gate.handle_timeout(now);
                assert!(gate.poll_timeout().is_none_or(|deadline| deadline > now));
            }
            3 => check_output(gate, now, peer, model),
            4 => {
                // Too short for a proof, and never a violation for the probe.
                let len = input.below(8);
                let message = [b"m", input.bytes(len)].concat();
                expected = model.is_member.then(|| message.clone().into());
                gate.handle_message(now, peer, message.into()).unwrap();
            }
            _ => gate.handle_message(now, peer, greeting(input, model).into()).unwrap(),
        }
        let heard = iter::from_fn(|| gate.poll_event())
            .filter_map(|event| if let Event::Inner(Seen::Message(message)) = event { Some(message) } else { None });
        assert_eq!(heard.last(), expected);
    }
}

fn connect(gate: &mut Gate<Probe<Messages>>, now: Instant, peer: Peer, binding: [u8; 32]) -> Modelled {
    let remote = "/ip4/192.0.2.1/tcp/1".parse().unwrap();
    let (connection_info, protocol) =
        (Arrival::new(peer_id(peer.0), Role::Listener, remote, binding, None), gate.protocols()[0].clone());
    gate.handle_connected(now, &connection_info);
    gate.handle_peer(now, peer, &protocol, &connection_info);
    Modelled { binding, is_member: false, is_greeted: false }
}

/// Makes a greeting with at most one flaw.
fn greeting(input: &mut Input<'_>, model: &mut Modelled) -> Vec<u8> {
    let (flaw, key, binding) = (input.below(10), input.byte() % 2, &model.binding);
    let mut proof = match flaw {
        0 => group("ours", 2).prove(binding, Role::Dialer),
        1 => group("theirs", key).prove(binding, Role::Dialer),
        2 => group("ours", key).prove(binding, Role::Listener),
        3 => group("ours", key).prove(&binding.map(|byte| !byte), Role::Dialer),
        _ => group("ours", key).with_second_key(Key::from_bytes([2; 32])).prove(binding, Role::Dialer),
    };
    if flaw == 4 {
        proof[input.below(64)] ^= input.byte().max(1);
    }
    model.is_member = flaw > 4;
    [&binding[..], &proof].concat()
}

fn check_output(gate: &mut Gate<Probe<Messages>>, now: Instant, peer: Peer, model: &mut Modelled) {
    gate.inner_mut().form.broadcast("secret");
    let mut out = Out::unframed();
    out.fill(now, gate, peer, usize::MAX);
    let mut sent = out.drain();
    if !model.is_greeted {
        assert_eq!(group("ours", 1).verify(&model.binding, Role::Dialer, &sent.next().unwrap()[32..]), Ok(()));
    }
    model.is_greeted = true;
    assert_eq!(sent.next(), model.is_member.then(|| "secret".into()));
}
