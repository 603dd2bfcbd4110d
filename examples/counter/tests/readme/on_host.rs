use septa_core::{Host, Instant, ProtocolId, host::{Event, Output}, node::Event::Opened};
// Call it after each input, such as `host.handle_recv(now, id, bytes)`. Then wait until `host.poll_timeout()`.
fn echo(host: &mut Host, now: Instant, buffer: &mut [u8], answer: &mut Vec<u8>) -> Option<Output> {
    loop {
        match host.poll(now, buffer)? {
            Output::Event(Event::Node(Opened { connection, .. })) => {
                let stream = host.open_on(now, connection, &[ProtocolId::from_static("/echo/1")]).unwrap();
                host.stream(stream).unwrap().write(b"hello").unwrap();
            }
            Output::Event(Event::Negotiated { stream, .. } | Event::Readable { stream, .. }) => {
                while let Ok(Some(bytes)) = host.stream(stream).unwrap().read_chunk(1024) { answer.extend(bytes) }
            }
            other => return Some(other), // Your part: connect or close a socket, or send the bytes in `buffer`.
        }
    }
}
