//! Receiving and closing, which are the same calls for channels, topics and requests.

use septa_core::requests::InboundId;

use super::{
    Host, Running,
    mailboxes::{Kind, unknown},
};
use crate::{ErrorKind, Message, Result};

impl Host {
    /// Takes the next message of a channel or a topic, the next request of a peer, or the response to a request.
    ///
    /// If this is blocked, [`Receivable`](crate::Output::Receivable) follows.
    pub fn receive(&mut self, handle: u64) -> Result<Message> {
        self.fetch(handle)?;
        let running = self.running()?;
        let mailbox = running.mailboxes.get(handle)?;
        let mut message = mailbox.next.take().ok_or(ErrorKind::Blocked)??;
        match mailbox.kind {
            Kind::Requests(requests) => {
                message.request = running.add_mailbox(Kind::Inbound(requests, InboundId(message.request)));
            }
            Kind::Outbound(..) => {
                mailbox.next = Some(Err(ErrorKind::Ended.because("the response was received already")))
            }
            Kind::Flush(..) => mailbox.next = Some(Ok(message.clone())),
            _ => {}
        }
        Ok(message)
    }

    /// Returns the length of the message that [`receive`](Self::receive) would return, or its error.
    #[cfg(feature = "capi")]
    pub(crate) fn next_len(&mut self, handle: u64) -> Result<usize> {
        let running = self.running()?;
        // Taking the message of a channel would acknowledge it.
        if let Some(Kind::Channel(channel)) = running.kind(handle)
            && let Some(len) = running.core[channel].next_len()
        {
            return Ok(len);
        }
        self.fetch(handle)
    }

    /// Moves the next result of receiving into the mailbox, and returns the length of its message.
    fn fetch(&mut self, handle: u64) -> Result<usize> {
        let running = self.running()?;
        running.drop_next_if_banned(handle);
        let mailbox = running.mailboxes.get(handle)?;
        let next = match (mailbox.next.take(), mailbox.kind.clone()) {
            (Some(next), _) => Some(next),
            (None, Kind::Channel(channel)) => running.next_of_channel(channel)?.map(Ok),
            (None, Kind::Requests(requests)) => running.next_request(requests)?.map(Ok),
            (None, Kind::Topic(name)) => running.next_of_topic(name)?.map(Ok),
            (None, Kind::Outbound(..)) => None,
            (None, Kind::Flush(..)) => running.poll_flush(handle),
            #[cfg(not(target_os = "unknown"))]
            (None, Kind::Query(..)) => running.next_of_query(handle),
            #[cfg(not(target_os = "unknown"))]
            (None, Kind::Dht(_)) => return Err(ErrorKind::State.because("receive from the handle of a query")),
            (None, Kind::Inbound(..)) => {
                return Err(ErrorKind::State.because("respond to the request of a peer, or refuse it"));
            }
        };
        let mailbox = running.mailboxes.get(handle)?;
        (mailbox.is_armed, mailbox.next) = (next.is_none(), next);
        mailbox.next.as_ref().ok_or(ErrorKind::Blocked)?.as_ref().map(|next| next.data.len()).map_err(Clone::clone)
    }
}

impl Running {
    /// Drops the message or request for which the program had no room, if its sender has been banned since.
    fn drop_next_if_banned(&mut self, handle: u64) {
        let Some(mailbox) = self.mailboxes.find_handle(handle) else { return };
        let Some(Ok(message)) = &mailbox.next else { return };
        if !self.core.node().is_banned(&message.peer) {
            return;
        }

        match mailbox.kind {
            // It fails only if the peer no longer waits.
            Kind::Requests(requests) => _ = self.core[requests].refuse(InboundId(message.request), "banned"),
            Kind::Channel(_) | Kind::Topic(_) => {}
            _ => return,
        }
        mailbox.next = None;
    }

    /// Leaves a topic, ends a flush, cancels a query or a request of this node, or refuses the request of a peer.
    pub(super) fn close_mailbox(&mut self, handle: u64) -> Result<()> {
        match self.kind(handle).ok_or_else(|| unknown("stream, topic or request"))? {
            Kind::Channel(_) | Kind::Requests(_) => {
                return Err(ErrorKind::State.because("a channel and a name of requests last as long as their host"));
            }
            Kind::Flush(..) => {}
            #[cfg(not(target_os = "unknown"))]
            Kind::Dht(_) => return Err(ErrorKind::State.because("a DHT lasts as long as its host")),
            #[cfg(not(target_os = "unknown"))]
            Kind::Query(dht, id) => self.close_query(handle, dht, id),
            Kind::Topic(name) => self.unsubscribe(&name),
            Kind::Outbound(requests, id, _) => self.core[requests].cancel(id),
            // It fails only if the peer no longer waits.
            Kind::Inbound(requests, id) => _ = self.core[requests].refuse(id, "the handler failed or was stopped"),
        }
        self.mailboxes.remove(handle);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use septa_core::testing::identity;

    use super::*;
    use crate::host::mailboxes::message;

    #[test]
    fn a_ban_drops_the_message_for_which_the_program_had_no_room() {
        let mut host = Host::new(None, Some([1; 32])).unwrap();
        host.start(0).unwrap();
        let topic = host.subscribe(0, "news").unwrap();
        let author = identity(2).peer_id();
        host.running().unwrap().mailboxes.get(topic).unwrap().next = Some(Ok(message(author, "long".into())));
        assert_eq!(host.fetch(topic), Ok(4));

        host.ban(0, &author.to_string(), None).unwrap();
        assert_eq!(host.fetch(topic), Err(ErrorKind::Blocked.into()));
    }
}
