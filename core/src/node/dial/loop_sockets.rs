//! Decides whether the node can open a socket by itself while the event loop holds another one.
//!
//! A loop around one blocking socket takes every request to connect as meant for that socket, so a second request
//! breaks it. A loop therefore counts as having one socket until it does something that only a loop with several does.

use crate::{
    PeerId,
    node::{LoopSockets, Node},
};

impl Node {
    pub(crate) fn set_loop_sockets(&mut self, sockets: LoopSockets) {
        self.capabilities.loop_sockets = sockets;
    }

    /// Records a sign that the loop serves several sockets. A declaration overrides it.
    pub(crate) fn note_several_sockets(&mut self) {
        if self.capabilities.loop_sockets == LoopSockets::Unknown {
            self.capabilities.loop_sockets = LoopSockets::Several;
        }
    }

    /// Whether the node can dial a peer beside the loop's other sockets, without being told to.
    pub(in crate::node) fn can_add_socket(&self, peer: &PeerId) -> bool {
        match self.capabilities.loop_sockets {
            LoopSockets::Several => true,
            LoopSockets::One => false,
            // The addresses of a peer race, so a program that gives several must expect several sockets.
            LoopSockets::Unknown => {
                self.book.dial_addrs(peer).filter(|addr| self.book.is_manual(peer, addr)).count() > 1
            }
        }
    }
}
