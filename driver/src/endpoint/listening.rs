//! A listening socket that its owner can close immediately.

use std::{
    io,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
};

use crate::{
    connection::{Port, Wire},
    runtime::Acceptor,
};

/// The socket of a listener.
///
/// The task accepts from it. The handle can close it without waiting for the task, which frees the address at once.
pub(crate) struct ListeningSocket(Mutex<Option<Listening>>);

enum Listening {
    Tcp(Box<dyn Acceptor>),
    Quic(Arc<Port>),
}

impl Drop for Listening {
    fn drop(&mut self) {
        // Its connections keep the socket open.
        if let Self::Quic(port) = self {
            port.set_listening(false);
        }
    }
}

impl ListeningSocket {
    pub(crate) fn new(acceptor: Box<dyn Acceptor>) -> Self {
        Self(Mutex::new(Some(Listening::Tcp(acceptor))))
    }

    pub(crate) fn of_port(port: Arc<Port>) -> Self {
        Self(Mutex::new(Some(Listening::Quic(port))))
    }

    /// Polls for the next connection. Pending forever once closed.
    pub(crate) fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<Wire>> {
        match &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(Listening::Tcp(acceptor)) => acceptor.poll_accept(cx).map_ok(|it| it.with_canonical_remote().into()),
            Some(Listening::Quic(port)) => port.poll_accept(cx).map(|begun| Ok(Wire::Quic(begun))),
            None => Poll::Pending,
        }
    }

    /// Lets other sockets connect from its port. If the runtime cannot, hole punching finds that out by itself.
    pub(crate) fn share_port(&self) {
        if let Some(Listening::Tcp(acceptor)) = &*self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            let _ = acceptor.share_port();
        }
    }

    /// Frees the address. May wait for a task in the middle of `poll_accept`, which does not block.
    pub(crate) fn close(&self) {
        // Dropped under the lock: the task closes it too, and the second caller must not return before it is gone.
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

#[cfg(test)]
mod tests {
    use std::{
        net::SocketAddr,
        sync::{Weak, mpsc},
    };

    use super::*;
    use crate::runtime::Socket;

    /// Reports whether a second `close` would wait while this is dropped.
    struct Probe(Weak<ListeningSocket>, mpsc::Sender<bool>);

    impl Acceptor for Probe {
        fn poll_accept(&mut self, _: &mut Context<'_>) -> Poll<io::Result<Socket>> {
            Poll::Pending
        }

        fn local_addr(&self) -> io::Result<SocketAddr> {
            Err(io::ErrorKind::Unsupported.into())
        }
    }

    impl Drop for Probe {
        fn drop(&mut self) {
            self.1.send(self.0.upgrade().unwrap().0.try_lock().is_err()).unwrap();
        }
    }

    #[test]
    fn a_second_close_waits_until_the_socket_is_gone() {
        let (sender, would_wait) = mpsc::channel();
        let socket = Arc::new_cyclic(|socket| ListeningSocket::new(Box::new(Probe(socket.clone(), sender))));
        socket.close();
        assert_eq!(would_wait.try_recv(), Ok(true));
    }
}
