//! Passes the losses of a closed channel to the next one of its name.
//!
//! As with `fsync` on Linux, an error that no handle has seen goes to one that is opened later.

use alloc::collections::VecDeque;

use super::{Channel, reports::MAX_LOSSES};
use crate::{PeerId, ProtocolId, node::Undelivered};

/// The latest losses of dropped channels that no flush has returned.
#[doc(hidden)]
#[derive(Default, Debug)]
pub struct UntoldLosses(VecDeque<Undelivered>);

impl UntoldLosses {
    /// Takes those of a channel that has ended and has no handle.
    pub fn take_from(&mut self, ended: &mut Channel) {
        for loss in ended.reports.take_untold() {
            if self.0.len() == MAX_LOSSES {
                self.0.pop_front();
            }
            self.0.push_back(loss);
        }
    }

    /// Whether a channel of this protocol has left any.
    pub fn contains(&self, protocol: &ProtocolId) -> bool {
        self.0.iter().any(|loss| loss.protocol.as_ref() == Some(protocol))
    }

    /// Makes those for `peer` fail the flush of a channel that was opened again.
    pub fn pass_to(&mut self, channel: &mut Channel, peer: PeerId) {
        let protocol = Some(channel.protocol().clone());
        let is_passed = |loss: &Undelivered| loss.peer == Some(peer) && loss.protocol == protocol;
        for loss in self.0.iter().filter(|loss| is_passed(loss)) {
            channel.reports.remember(peer, loss.clone());
        }
        self.0.retain(|loss| !is_passed(loss));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Identity, channel::ChannelOptions, node::UndeliveredCause};

    #[test]
    fn only_the_latest_losses_are_kept() {
        let peer = Identity::from_ed25519_seed([1; 32]).peer_id();
        let mut channel = Channel::named(peer, "news", ChannelOptions::default()).unwrap();
        let loss = Undelivered::new(Some(peer), Some(channel.protocol().clone()), 1, UndeliveredCause::Broken);
        let mut losses = UntoldLosses::default();
        for _ in 0..=MAX_LOSSES {
            channel.reports.remember(peer, loss.clone());
            losses.take_from(&mut channel);
        }

        losses.pass_to(&mut channel, peer);
        assert_eq!(channel.reports.tell_loss(&peer, 0).unwrap().messages, MAX_LOSSES as u64);
        assert!(!losses.contains(channel.protocol()));
    }
}
