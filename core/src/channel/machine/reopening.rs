//! Passes the losses of a closed channel to the next one of its name.
//!
//! As with `fsync` on Linux, an error that no handle has seen goes to one that is opened later.

use alloc::collections::VecDeque;
use core::mem;

use super::{Channel, reports::MAX_LOSSES};
use crate::{PeerId, ProtocolId, node::Undelivered};

/// The latest losses of dropped channels that no flush has returned.
///
/// Each has the number of its channel. The scheduler numbers the channels in the order of their opening.
#[derive(Default, Debug)]
pub struct UntoldLosses(VecDeque<(u64, Undelivered)>);

impl UntoldLosses {
    /// Takes those of a channel that has ended and has no handle.
    pub fn take_from(&mut self, ended: &mut Channel, number: u64) {
        for loss in ended.reports.take_untold() {
            if self.0.len() == MAX_LOSSES {
                self.0.pop_front();
            }
            self.0.push_back((number, loss));
        }
    }

    /// Whether a channel of this protocol has left any.
    pub fn contains(&self, protocol: &ProtocolId) -> bool {
        self.0.iter().any(|(_, loss)| loss.protocol.as_ref() == Some(protocol))
    }

    /// Makes those for `peer` fail the flush of a channel that was opened later.
    pub fn pass_to(&mut self, channel: &mut Channel, number: u64, peer: PeerId) {
        let protocol = Some(channel.protocol().clone());
        let is_passed = |(origin, loss): &(u64, Undelivered)| {
            *origin < number && loss.peer == Some(peer) && loss.protocol == protocol
        };
        for (_, loss) in self.0.iter().filter(|loss| is_passed(loss)) {
            // The flush that asks for them is about to return them.
            let mut loss = loss.clone();
            mem::take(&mut loss.unreturned).return_all();
            channel.reports.remember(peer, loss);
        }
        self.0.retain(|loss| !is_passed(loss));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Identity, channel::ChannelOptions, node::UndeliveredCause};

    #[test]
    fn only_the_latest_losses_are_kept_and_only_for_a_later_channel() {
        let peer = Identity::from_ed25519_seed([1; 32]).peer_id();
        let mut channel = Channel::named(peer, "news", ChannelOptions::default()).unwrap();
        let loss = Undelivered::new(Some(peer), Some(channel.protocol().clone()), 1, UndeliveredCause::Broken);
        let mut losses = UntoldLosses::default();
        for _ in 0..=MAX_LOSSES {
            channel.reports.remember(peer, loss.clone());
            losses.take_from(&mut channel, 1);
        }

        losses.pass_to(&mut channel, 0, peer);
        assert!(!channel.reports.has_untold_loss(&peer));

        losses.pass_to(&mut channel, 2, peer);
        assert_eq!(channel.reports.tell_loss(&peer, 0).unwrap().messages, MAX_LOSSES as u64);
        assert!(!losses.contains(channel.protocol()));
    }
}
