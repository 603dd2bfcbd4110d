//! Hostile peers that speak version 2 of a named channel to a real one.

mod greetings;
mod receipts;
mod rig;

pub(super) use self::{greetings::channel_greetings, receipts::channel_receipts};

#[cfg(test)]
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_inputs_break_no_promise() {
    let mut random = crate::Seed::from_bytes([1; 32]).public_stream();
    let mut data = [0; 1024];
    for _ in 0..300 {
        random.fill(&mut data);
        channel_greetings(&data);
        channel_receipts(&data);
    }
}
