//! Asking for a block, and responding with one. No I/O happens here.

use cid::{Cid, multihash::Multihash};
use sha2::{Digest as _, Sha256};

use crate::message::{Message, Payload, Presence, Want, Wantlist};

/// The largest block that the specification requires peers to accept.
pub(crate) const MAX_LEN: usize = 2 << 20;

/// The multicodec numbers of a block without links, and of its hash function.
const RAW: u8 = 0x55;
const SHA2_256: u8 = 0x12;

/// A raw block and its name.
pub(crate) struct Block {
    pub(crate) cid: Cid,
    data: Vec<u8>,
}

impl Block {
    pub(crate) fn new(data: Vec<u8>) -> Result<Self, &'static str> {
        if data.len() > MAX_LEN {
            return Err("a block has at most 2 MiB");
        }
        Ok(Self { cid: Cid::new_v1(RAW.into(), hash(&data)), data })
    }

    /// Returns the response to a peer's wants, if they call for one.
    pub(crate) fn respond(&self, message: Message) -> Option<Message> {
        let ours = self.cid.to_bytes();
        let mut response = Message::default();

        for want in message.wantlist?.entries.into_iter().filter(|want| !want.cancel) {
            let have = want.cid == ours;
            if have && !want.presence_only {
                // Only once, or a list that repeats the CID would multiply the block.
                if response.payload.is_empty() {
                    response.payload.push(Payload { prefix: vec![1, RAW, SHA2_256, 32], data: self.data.clone() });
                }
            } else if have || want.send_dont_have {
                response.presences.push(Presence { cid: want.cid, dont_have: !have });
            }
        }

        if response == Message::default() { None } else { Some(response) }
    }
}

/// Returns the message that asks for a block.
pub(crate) fn want(cid: &Cid) -> Result<Message, &'static str> {
    if cid.hash().code() != u64::from(SHA2_256) || cid.hash().size() != 32 {
        return Err("only blocks named by SHA-256 can be verified");
    }
    let want = Want { cid: cid.to_bytes(), send_dont_have: true, ..Want::default() };
    Ok(Message { wantlist: Some(Wantlist { entries: vec![want] }), ..Message::default() })
}

/// Takes the verified block out of a message. Returns `None` if the message is about something else.
pub(crate) fn take(cid: &Cid, message: Message) -> Result<Option<Vec<u8>>, &'static str> {
    if let Some(block) = message.payload.into_iter().next() {
        if hash(&block.data) != *cid.hash() {
            return Err("the peer sent a block that does not match the CID");
        }
        return Ok(Some(block.data));
    }

    let name = cid.to_bytes();
    if message.presences.iter().any(|presence| presence.dont_have && presence.cid == name) {
        return Err("the peer does not have the block");
    }
    Ok(None)
}

fn hash(data: &[u8]) -> Multihash<64> {
    Multihash::wrap(SHA2_256.into(), &Sha256::digest(data)).expect("32 bytes fit in 64")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_block_is_refused() {
        let block = Block::new(b"septum".to_vec()).unwrap();
        let mut response = block.respond(want(&block.cid).unwrap()).unwrap();
        response.payload[0].data[0] ^= 1;
        assert!(take(&block.cid, response).unwrap_err().contains("does not match"));
    }

    #[test]
    fn a_repeated_want_gets_one_copy_and_a_cancelled_one_none() {
        let block = Block::new(b"septum".to_vec()).unwrap();
        let ask = |cancel| {
            let entries = vec![Want { cid: block.cid.to_bytes(), cancel, ..Want::default() }; 3];
            block.respond(Message { wantlist: Some(Wantlist { entries }), ..Message::default() })
        };
        assert_eq!(ask(false).unwrap().payload.len(), 1);
        assert_eq!(ask(true), None);
    }

    #[test]
    fn a_block_has_at_most_two_mebibytes() {
        assert!(Block::new(vec![0; MAX_LEN]).is_ok());
        assert!(Block::new(vec![0; MAX_LEN + 1]).is_err());
    }
}
