//! The cases for runtimes that have UDP. [`udp_contract!`](crate::udp_contract!) generates their tests.

use std::{
    future::poll_fn,
    io::ErrorKind,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    task::{Context, Waker},
};

use futures_util::future::join;
use septa_driver::runtime::{Runtime, Transmit, UdpBind, UdpSocket};

use super::{
    ends::{Ends, any_port},
    world::pattern,
};

/// Binds a unicast socket, and returns it with its address.
pub async fn bind(runtime: &dyn Runtime, addr: SocketAddr) -> (Box<dyn UdpSocket>, SocketAddr) {
    let socket = runtime.bind_udp(UdpBind::unicast(addr)).await.unwrap();
    let addr = socket.local_addr().unwrap();
    (socket, addr)
}

/// Sends one datagram.
pub async fn send(socket: &dyn UdpSocket, to: SocketAddr, data: &[u8]) {
    poll_fn(|cx| socket.poll_send(cx, &Transmit::new(to, data))).await.unwrap();
}

/// Receives the first 2,000 bytes of one datagram, and returns them with the sender.
pub async fn recv(socket: &dyn UdpSocket) -> (Vec<u8>, SocketAddr) {
    let mut buffer = [0; 2000];
    let meta = poll_fn(|cx| socket.poll_recv(cx, &mut buffer)).await.unwrap();
    (buffer[..meta.len].to_vec(), meta.from)
}

/// Datagrams of both families keep their boundaries, even empty ones, and name their sender.
pub async fn datagrams_arrive_whole_with_their_sender(ends: &Ends) {
    for addr in [any_port(), (Ipv6Addr::LOCALHOST, 0).into()] {
        let ((near, from), (far, to)) = join(bind(&*ends.dialer, addr), bind(&*ends.listener, addr)).await;
        let datagrams = [1, 0, 1500].map(pattern);
        for data in &datagrams {
            send(&*near, to, data).await;
        }
        let mut received = [recv(&*far).await, recv(&*far).await, recv(&*far).await];
        received.sort();
        assert_eq!(received, [0, 1, 1500].map(|length| (pattern(length), from)));
    }
}

/// A new socket sends without having been polled.
pub async fn a_new_socket_sends_at_once(ends: &Ends) {
    let (socket, addr) = bind(&*ends.dialer, any_port()).await;
    socket.try_send(&Transmit::new(addr, b"first")).unwrap();
    assert_eq!(recv(&*socket).await.0, b"first");
}

/// A datagram wakes the last task that polled for one.
pub async fn a_datagram_wakes_the_last_receiver(ends: &Ends) {
    let ((near, _), (far, to)) = join(bind(&*ends.dialer, any_port()), bind(&*ends.listener, any_port())).await;
    assert!(far.poll_recv(&mut Context::from_waker(Waker::noop()), &mut [0]).is_pending());
    let pause = ends.dialer.sleep(std::time::Duration::from_millis(5));
    let sender = async move {
        pause.await;
        send(&*near, to, b"late").await;
    };
    ends.dialer.spawn("sender", Box::pin(sender));
    assert_eq!(recv(&*far).await.0, b"late");
}

/// A datagram that is too long to send or to receive does not affect the next one.
pub async fn a_socket_survives_oversized_datagrams(ends: &Ends) {
    let (socket, addr) = bind(&*ends.dialer, any_port()).await;
    socket.try_send(&Transmit::new(addr, &pattern(70_000))).unwrap_err();
    send(&*socket, addr, b"too long").await;
    let cut = poll_fn(|cx| socket.poll_recv(cx, &mut [0; 3])).await;
    assert!(cut.as_ref().map_or(cfg!(windows), |meta| meta.len == 3), "{cut:?}");
    send(&*socket, addr, b"next").await;
    assert_eq!(recv(&*socket).await.0, b"next");
}

/// A unicast port belongs to one socket until that is dropped.
pub async fn a_port_is_taken_until_its_socket_is_dropped(ends: &Ends) {
    let (socket, addr) = bind(&*ends.listener, any_port()).await;
    let again = || ends.listener.bind_udp(UdpBind::unicast(addr));
    assert_eq!(again().await.err().unwrap().kind(), ErrorKind::AddrInUse);
    drop(socket);
    // Another test may hold the port for a moment.
    ends.until_answered(again).await;
}

/// The list of interfaces has loopback with its subnet.
pub async fn the_interfaces_include_loopback(ends: &Ends) {
    let interfaces = ends.dialer.interfaces().await.unwrap();
    let loopback = interfaces.iter().find(|interface| interface.ip == Ipv4Addr::LOCALHOST).unwrap();
    assert!(loopback.prefix_len == 8 && loopback.index > 0 && !loopback.name.is_empty(), "{loopback:?}");
}

/// Members of a group share its port and hear each other, but not the members on another interface.
///
/// It sends multicast on two interfaces, so it needs a network of its own.
pub async fn multicast_stays_on_its_interface(ends: &Ends) {
    for group in [IpAddr::from([224, 0, 0, 251]), IpAddr::from([0xff02, 0, 0, 0, 0, 0, 0, 0xfb])] {
        let mut interfaces = ends.dialer.interfaces().await.unwrap();
        interfaces.retain(|interface| interface.ip.is_ipv6() == group.is_ipv6());
        let [.., one, other] = &interfaces[..] else { panic!("fewer than two interfaces: {interfaces:?}") };
        let first = ends.dialer.bind_udp(UdpBind::multicast((group, 0).into(), one.clone())).await.unwrap();
        let group = SocketAddr::new(group, first.local_addr().unwrap().port());
        let second = ends.listener.bind_udp(UdpBind::multicast(group, one.clone())).await.unwrap();
        let apart = ends.listener.bind_udp(UdpBind::multicast(group, other.clone())).await.unwrap();

        send(&*first, group, b"one").await;
        for member in [&first, &second] {
            let (data, from) = recv(&**member).await;
            assert_eq!((&data[..], from.port()), (&b"one"[..], group.port()));
            assert!(group.is_ipv6() || from.ip() == one.ip, "{from}");
        }
        send(&*apart, group, b"other").await;
        assert_eq!(recv(&*apart).await.0, b"other");
    }
}
