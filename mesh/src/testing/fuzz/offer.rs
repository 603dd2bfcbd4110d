//! Codes, the messages of an offer, and both of its ends against hostile peers.

use alloc::string::{String, ToString};
use core::time::Duration;

use septa_core::{
    Instant,
    group::{ExchangeGate, Group, Key},
    testing::fuzz::any_machine,
};

use crate::offer::{
    Code, Config, Offer, Reason, Receiver, Sender,
    wire::{Report, Response},
};

/// Decodes a code, a request and a response. Asserts that each survives a round trip, as does the offer of any name.
pub fn offer_wire(data: &[u8]) {
    let text = String::from_utf8_lossy(&data[..data.len().min(1024)]);
    if let Ok(code) = text.parse::<Code>() {
        assert_eq!(code.to_string().parse(), Ok(code));
    }
    assert!(Report::decode(data).is_none_or(|report| Report::decode(&report.encode()) == Some(report)));
    assert!(Response::decode(data).is_none_or(|it| it.encode() == data && !it.offer.name.contains(['/', '\\'])));
    let sender = Sender::new(Instant::EPOCH, &text);
    assert_eq!(Offer::decode(&sender.offer().encode()).as_ref(), Some(sender.offer()));
}

/// Runs both ends in [`any_machine`], open and closed. Asserts that no message passes a closed gate.
pub fn offer_machines(data: &[u8]) {
    for group in [None, Some(Group::new("offer", Key::from_bytes([1; 32])))] {
        let sender = ExchangeGate::new(Sender::new(Instant::EPOCH, "a"), group.clone()).unwrap();
        any_machine(data, sender, |gate, _, _| assert!(group.is_none() || gate.inner().receivers().next().is_none()));

        let receiver = Receiver::new(Instant::EPOCH, Config { search: Duration::MAX, ..Config::default() }, None);
        let gate = ExchangeGate::new(receiver, group.clone()).unwrap();
        let stopped = any_machine(data, gate, |gate, _, bytes| match bytes {
            [0] => gate.inner_mut().finish(),
            [1] => gate.inner_mut().give_up(Reason::Other),
            _ => gate.inner_mut().set_progress(bytes.len() as u64, 4),
        });
        assert!(group.is_none() || stopped.machine().inner().offer().is_none());
    }
}
