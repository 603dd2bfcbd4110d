//! Compiles and runs the Rust blocks of the repository's README. Each of the other files here is one block.

const README: &str = include_str!("../../../../README.md");

/// Returns the README's blocks in this language, which must have no attribute such as `ignore`.
fn blocks(language: &str) -> Vec<&'static str> {
    let blocks = README.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix(language));
    blocks.map(|block| block.strip_prefix('\n').expect("a block has an attribute")).collect()
}

#[test]
fn the_readme_shows_these_files() {
    let files = [
        include_str!("on_tokio.rs"),
        include_str!("on_host.rs"),
        include_str!("simulated.rs"),
        include_str!("fuzzed.rs"),
    ];
    assert_eq!(blocks("rust"), files);
}

/// Starts a node that echoes one stream, and returns its address.
async fn echo_server() -> septa_tokio::Multiaddr {
    use septa_tokio::{Node, ProtocolId, TokioStream};

    let node = septa_tokio::build_node(Node::builder(septa_tokio::new_identity().unwrap())).unwrap();
    let mut streams = node.accept(ProtocolId::from_static("/echo/1")).unwrap();
    let address = node.listen(&"/ip4/127.0.0.1/tcp/0".parse().unwrap()).await.unwrap();
    tokio::spawn(async move {
        let (mut reader, mut writer) = tokio::io::split(TokioStream::from(streams.next().await.unwrap().stream));
        let _ = tokio::io::copy(&mut reader, &mut writer).await;
        drop(node);
    });
    address
}

mod on_tokio {
    include!("on_tokio.rs");

    #[tokio::test]
    async fn the_echo_arrives() {
        let mut answer = [0; 5];
        echo(&super::echo_server().await, &mut answer).await.unwrap();
        assert_eq!(&answer, b"hello");
    }
}

mod on_host {
    use std::{
        io::{Read, Write},
        net::TcpStream,
        sync::Arc,
        time::Duration,
    };

    use septa_core::{
        Identity, Multiaddr, Seed, connection, crypto::RustCrypto, host::Action, node, noise::Credentials,
    };

    include!("on_host.rs");

    #[test]
    fn the_echo_arrives() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let address = runtime.block_on(super::echo_server());
        let (identity, now, seed) =
            (Identity::from_ed25519_seed([1; 32]), Instant::EPOCH, |n| Seed::from_bytes([n; 32]));
        let credentials = Arc::new(Credentials::new(&identity, Arc::new(RustCrypto), seed(2)));
        let node = node::Node::new(node::Config::default(), identity.peer_id(), now, seed(3)).unwrap();
        let mut host = Host::new(node, connection::Config::default(), credentials, now, seed(4)).unwrap();
        let peer = address.peer_id().unwrap();
        host.node_mut().add_peer(now, peer, std::slice::from_ref(&address), node::Intent::Persistent).unwrap();

        let mut socket = TcpStream::connect(address.socket_addr().unwrap()).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let (mut buffer, mut answer, mut dialed) = (vec![0; connection::TRANSMIT_BUFFER], Vec::new(), None);
        loop {
            match echo(&mut host, now, &mut buffer, &mut answer) {
                Some(Output::Action(Action::Connect { id, addr })) => {
                    let local = Multiaddr::from_socket_addr(socket.local_addr().unwrap());
                    host.handle_connected(now, id, node::Endpoints { local, remote: addr });
                    dialed = Some(id);
                }
                Some(Output::Transmit(transmit)) => {
                    socket.write_all(&buffer[..transmit.len]).unwrap();
                    host.handle_sent(now, transmit.id, &[]);
                }
                Some(_) => {}
                None if answer.len() >= 5 => break,
                None => {
                    let len = socket.read(&mut buffer).unwrap();
                    assert_ne!(len, 0, "the server has closed the connection");
                    host.handle_recv(now, dialed.unwrap(), &mut buffer[..len]);
                }
            }
        }
        assert_eq!(answer, b"hello");
    }
}

mod simulated {
    include!("simulated.rs");

    #[test]
    fn it_fails_as_the_readme_shows() {
        let panic = std::panic::catch_unwind(|| septa_sim::check(0..100, &Stale)).unwrap_err();
        let printed = panic.downcast_ref::<String>().unwrap();
        let shown = super::blocks("text").into_iter().find(|block| block.starts_with("stale")).unwrap();
        // Three dots stand for text that is left out.
        for part in shown.lines().flat_map(|line| line.split("...")) {
            assert!(printed.contains(part.trim()), "`{part}` is not in:\n{printed}");
        }
    }
}

mod fuzzed {
    include!("fuzzed.rs");

    #[test]
    fn random_inputs_pass() {
        let (mut random, mut data) = (septa_core::Seed::from_bytes([1; 32]).public_stream(), [0; 4096]);
        for _ in 0..50 {
            random.fill(&mut data);
            fuzz(&data);
        }
    }
}
