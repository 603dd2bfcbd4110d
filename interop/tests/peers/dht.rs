//! A private DHT of go, js, rust and Septa nodes, in which each finds a peer and a holder that only one server knows.

use crate::{
    peer::{Peer, Program},
    wait::until_listed,
};

const ALL: [Program; 4] = [Program::Go, Program::Js, Program::Rust, Program::Septa];

async fn start(program: Program, seed: u8, mode: &str) -> Peer {
    let program = if program == Program::Septa { Program::septa() } else { program };
    Peer::start_on(program, "ed25519", seed, 0, &format!("dht {mode}")).await
}

async fn introduce(peer: &mut Peer, server: &Peer) {
    peer.ask(&format!("dial {}", server.addr)).await;
    until_known(peer, server).await;
}

async fn until_known(peer: &mut Peer, server: &Peer) {
    until_listed(peer, &format!("knows {}", server.id()), "true").await;
}

/// Starts a node that is told of `server` alone.
async fn join(program: Program, seed: u8, mode: &str, server: &mut Peer) -> Peer {
    let mut peer = start(program, seed, mode).await;
    introduce(&mut peer, server).await;
    if mode == "server" {
        until_known(server, &peer).await;
    }
    peer
}

/// Asks once. A second try would hide a lookup that gives up too early.
async fn finds(seeker: &mut Peer, verb: &str, addr: &str) {
    let id = addr.rsplit('/').next().unwrap();
    // rust-libp2p does not report the addresses of holders.
    let wanted = if (seeker.program, verb) == (Program::Rust, "holders") { id } else { addr };
    let answer = seeker.ask(&format!("{verb} {id}")).await;
    assert!(answer.contains(wanted), "{seeker:?}, `{verb}`: expected {wanted}, got `{answer}`");
}

pub(crate) async fn all_find_what_only_one_knows(program: Program, all: &[Program]) {
    let mut keeper = start(program, 1, "server").await;
    let mut witness = join(Program::Rust, 2, "client", &mut keeper).await;

    // Clients answer no questions, so the only server is the only source. Each provides the name that is its own id.
    let mut clients = Vec::new();
    for (program, seed) in all.iter().copied().zip(10..) {
        let mut client = join(program, seed, "client", &mut keeper).await;
        let holders = format!("holders {}", client.id());
        assert_eq!(client.ask(&holders).await, "", "{client:?}");
        client.ask(&format!("provide {}", client.id())).await;
        // The protocol does not confirm an announcement.
        until_listed(&mut witness, &holders, client.id()).await;
        clients.push(client);
    }
    let holders: Vec<String> = clients.iter().map(|client| client.addr.clone()).collect();
    for (client, own) in clients.iter_mut().zip(&holders) {
        for holder in holders.iter().filter(|holder| *holder != own) {
            finds(client, "holders", holder).await;
        }
    }

    // Each of these ends before the next starts, so again only one server knows it.
    for (program, seed) in all.iter().copied().zip(20..) {
        let mut hidden = join(program, seed, "server", &mut keeper).await;
        for client in &mut clients {
            // A lookup among stock peers alone tests nothing of Septa, and has failed on a busy machine.
            if [keeper.program, client.program, hidden.program].contains(&Program::septa()) {
                finds(client, "find", &hidden.addr).await;
            }
        }
        hidden.quit().await;
    }

    // Each server is told of the previous one, and has to reach the first through the other implementations.
    let mut servers = vec![keeper];
    for (program, seed) in all.iter().copied().zip(30..) {
        let mut server = join(program, seed, "server", servers.last_mut().unwrap()).await;
        for earlier in &servers {
            finds(&mut server, "find", &earlier.addr).await;
        }
        // js-libp2p follows only peers that are closer to the key than the one that named them.
        if server.program == Program::Js {
            introduce(&mut server, &servers[0]).await;
        }
        for holder in &holders {
            finds(&mut server, "holders", holder).await;
        }
        servers.push(server);
    }
}

/// The names let `--skip` leave these out if either language is missing.
mod go {
    mod js {
        use crate::{dht::all_find_what_only_one_knows, peer::Program};

        #[tokio::test]
        async fn all_find_what_only_go_knows() {
            all_find_what_only_one_knows(Program::Go, &crate::dht::ALL).await;
        }

        #[tokio::test]
        async fn all_find_what_only_js_knows() {
            all_find_what_only_one_knows(Program::Js, &crate::dht::ALL).await;
        }

        #[tokio::test]
        async fn all_find_what_only_rust_knows() {
            all_find_what_only_one_knows(Program::Rust, &crate::dht::ALL).await;
        }

        #[tokio::test]
        async fn all_find_what_only_septa_knows() {
            all_find_what_only_one_knows(Program::Septa, &crate::dht::ALL).await;
        }
    }
}
