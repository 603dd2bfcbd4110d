//! Nodes that meet through a relay, and the sockets with which they then connect directly.

use std::{future::poll_fn, io};

use futures_util::future::join;

use super::ends::{Ends, any_port};

/// A listener that shares its port lets sockets connect from it, and still accepts. It stays the only listener there.
pub async fn sockets_connect_from_a_shared_listening_port(ends: &Ends) {
    let mut shared = ends.dialer.listen(any_port()).await.unwrap();
    let local = shared.local_addr().unwrap();
    shared.share_port().unwrap();
    let mut open = Vec::new();
    for _ in 0..2 {
        let mut acceptor = ends.listener.listen(any_port()).await.unwrap();
        let remote = acceptor.local_addr().unwrap();
        let near = ends.dialer.connect_from(local, remote).await.unwrap();
        let mut far = poll_fn(|cx| acceptor.poll_accept(cx)).await.unwrap();
        assert_eq!((near.local, near.remote, far.remote), (local, remote, local));
        assert!(ends.dialer.connect_from(local, remote).await.is_err(), "two connections have the same addresses");

        let (mut writer, mut byte) = (near.writer, [0]);
        poll_fn(|cx| writer.poll_write(cx, b"!")).await.unwrap();
        poll_fn(|cx| far.reader.poll_read(cx, &mut byte)).await.unwrap();
        assert_eq!(&byte, b"!");
        open.push((acceptor, near.reader, writer, far));
    }
    let second = ends.dialer.listen(local).await;
    assert_eq!(second.err().map(|error| error.kind()), Some(io::ErrorKind::AddrInUse));
    let (near, far) = join(ends.listener.connect(local), poll_fn(|cx| shared.poll_accept(cx))).await;
    assert_eq!(near.unwrap().local, far.unwrap().remote);
}
