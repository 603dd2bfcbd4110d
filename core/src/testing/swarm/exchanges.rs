//! A swarm of [`Exchange`]s.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::mem;

use bytes::Bytes;

use super::{
    network::{Due, End, Form, Network, Packet},
    responses::Responses,
};
use crate::{
    Instant, PeerId,
    machine::{Arrival, Exchange, Failure, Inquiry, Question, Reply},
};

pub(super) struct Exchanges {
    open: BTreeMap<u64, Open>,
    /// The open requests of each node.
    asked: Vec<BTreeSet<u64>>,
    /// By node.
    responses: Vec<Responses>,
    last_key: u64,
}

struct Open {
    requester: usize,
    request: Question,
    deadline: Instant,
    /// The answering end, while its machine owes a reply.
    deferred: Option<End>,
    /// The failure that is on its way back in place of a response.
    failure: Option<Failure>,
}

impl Exchanges {
    pub(super) fn new(nodes: usize) -> Self {
        let responses = (0..nodes).map(|_| Responses::default()).collect();
        Self { open: BTreeMap::new(), asked: alloc::vec![BTreeSet::new(); nodes], responses, last_key: 0 }
    }

    fn between(&self, node: usize, peer: PeerId) -> Vec<u64> {
        self.asked[node].iter().copied().filter(|key| self.open[key].request.to == peer).collect()
    }

    fn ask(&mut self, net: &mut Network, from: End, exchange: u64) {
        let message = mem::take(&mut self.open.get_mut(&exchange).expect("an open question").request.body);
        net.send_ahead(from, Packet { exchange, message });
    }

    fn end<M: Exchange>(&mut self, net: &mut Network, machines: &mut [M], key: u64, response: Result<Bytes, Failure>) {
        let Some(Open { requester, request, deadline, deferred, .. }) = self.open.remove(&key) else { return };
        self.asked[requester].remove(&key);
        net.cancel(deadline, key);
        if let Some((node, _)) = deferred {
            machines[node].handle_abandoned(net.now, Inquiry(key));
            net.touched.push(node);
        }
        let machine = &machines[requester];
        let response = response.map(|message| truncated(machine, message, machine.limits().max_answer_len));
        let len = response.as_ref().ok().map(Bytes::len);
        assert!(
            len <= Some(machines[requester].limits().max_answer_len),
            "node {requester} got an answer that is too long"
        );
        let verdict = machines[requester].handle_answer(net.now, request.id, response);
        assert!(verdict.is_ok() || len.is_none(), "node {requester} reports a violation");
        net.delivered += u64::from(len.is_some());
        net.touched.push(requester);
    }

    fn reply(&mut self, net: &mut Network, machine: &mut impl Exchange, from: End, exchange: u64, reply: Reply) {
        let open = self.open.get_mut(&exchange).expect("an open question");
        match reply {
            Reply::Now(message) => self.responses[from.0].send(net, machine, from, Packet { exchange, message }),
            Reply::Later => open.deferred = Some(from),
            Reply::Never if machine.is_refused(Inquiry(exchange)) => open.refuse(net, from, exchange, Failure::Reset),
            Reply::Never => open.refuse(net, from, exchange, Failure::Closed),
        }
    }
}

fn truncated(machine: &impl Exchange, mut message: Bytes, limit: usize) -> Bytes {
    if message.len() <= machine.truncates_up_to() {
        message.truncate(limit);
    }
    message
}

impl Open {
    fn refuse(&mut self, net: &mut Network, from: End, exchange: u64, failure: Failure) {
        self.failure = Some(failure);
        net.send_ahead(from, Packet { exchange, message: Bytes::new() });
    }
}

impl<M: Exchange> Form<M> for Exchanges {
    fn connected(&mut self, net: &mut Network, _: &mut [M], end: End, connection_info: &Arrival) {
        self.between(end.0, connection_info.id).into_iter().for_each(|key| self.ask(net, end, key));
    }

    fn disconnected(&mut self, net: &mut Network, machines: &mut [M], end: End, id: PeerId) {
        self.responses[end.0].cut(net, &mut machines[end.0], end);
        self.between(end.0, id).into_iter().for_each(|key| self.end(net, machines, key, Err(Failure::Disconnected)));
    }

    fn unreachable(&mut self, net: &mut Network, machines: &mut [M], node: usize, id: PeerId) {
        self.between(node, id).into_iter().for_each(|key| self.end(net, machines, key, Err(Failure::Unreachable)));
    }

    fn deliver(&mut self, net: &mut Network, machines: &mut [M], to: End, Packet { exchange, message }: Packet) {
        let (node, Some(open)) = (to.0, self.open.get_mut(&exchange)) else { return };
        if open.requester == node {
            let response = open.failure.map_or(Ok(message), Err);
            return self.end(net, machines, exchange, response);
        }
        if !machines[open.requester].protocols().iter().any(|protocol| machines[node].served().contains(protocol)) {
            return open.refuse(net, to, exchange, Failure::Unsupported);
        }
        net.delivered += 1;
        let message = truncated(&machines[node], message, machines[node].limits().max_message_len);
        assert!(
            message.len() <= machines[node].limits().max_message_len,
            "node {node} got a question that is too long"
        );
        let reply = machines[node].handle_question(net.now, &net.ids[open.requester], Inquiry(exchange), message);
        let reply = reply.unwrap_or_else(|_| panic!("node {node} reports a violation"));
        self.reply(net, &mut machines[node], to, exchange, reply);
    }

    fn expire(&mut self, net: &mut Network, machines: &mut [M], key: u64) {
        self.end(net, machines, key, Err(Failure::TimedOut));
    }

    fn uploaded(&mut self, net: &mut Network, machines: &mut [M], node: usize) {
        self.responses[node].next(net, &mut machines[node]);
        net.touched.push(node);
    }

    fn transmit(&mut self, net: &mut Network, machines: &mut [M], node: usize) {
        while let Some((Inquiry(key), reply)) = machines[node].poll_reply() {
            if let Some(open) = self.open.get_mut(&key)
                && let Some(from) = open.deferred.take()
            {
                self.reply(net, &mut machines[node], from, key, reply);
            }
        }
        while self.asked[node].len() < machines[node].limits().max_outbound
            && let Some(request) = machines[node].poll_question(net.now)
        {
            self.last_key += 1;
            let (key, to) = (self.last_key, request.to);
            net.schedule(request.timeout, Due::Deadline(key));
            self.asked[node].insert(key);
            let deadline = net.now.saturating_add(request.timeout);
            self.open.insert(key, Open { requester: node, request, deadline, deferred: None, failure: None });
            match net.nodes[node].peers.get(&to).copied() {
                Some(peer) => self.ask(net, (node, peer), key),
                None => net.dial(node, to, false),
            }
        }
    }
}
