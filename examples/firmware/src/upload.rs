//! Receives data that is larger than the memory, as a firmware update would be, and responds with its length.

use alloc::string::ToString;

use septa::{
    ProtocolId, ReadError,
    host::{Host, StreamId},
};

use crate::board::println;

pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/sensor/upload/1");

/// Reads the bytes that have arrived. The stream's tag counts them, so there is no table of uploads to bound.
pub fn receive(host: &mut Host, id: StreamId) {
    let Some(mut stream) = host.stream(id) else { return };
    let mut page = [0; 256];
    loop {
        match stream.read(&mut page) {
            Ok(0) => break,
            // An update would write the page to flash here, if the peer is allowed to send one.
            Ok(len) => stream.set_tag(stream.tag() + len as u64),
            Err(ReadError::Blocked) => return,
            Err(error) => {
                println!("an upload has failed: {error}");
                stream.release();
                return;
            }
        }
    }

    let length = stream.tag().to_string();
    if let Err(error) = host.write(id, length) {
        println!("an upload cannot be confirmed: {error}");
    } else if let Some(mut stream) = host.stream(id) {
        // This fails only if the peer has reset the stream, and then it expects no response.
        let _ = stream.finish();
    }
    if let Some(stream) = host.stream(id) {
        stream.release();
    }
}
