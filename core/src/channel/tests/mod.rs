mod body;
mod broadcast;
mod config;
mod encoded_queue;
mod handshake;
mod inbox;
mod inboxes;
mod inboxes_model;
mod message;
mod name;
mod outbox;
mod outbox_line;
mod outbox_model;

fn peer(number: u8) -> crate::PeerId {
    crate::PeerId::from_bytes(&[&[0x12, 32][..], &[number; 32]].concat()).unwrap()
}
