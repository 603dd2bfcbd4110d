//! In a private swarm, the example `ipns` keeps the names that Kubo publishes.

mod kubo {
    use std::{assert_matches, fs, path::PathBuf, process::Stdio};

    use septa_core::{PeerId, SwarmKey};
    use septa_driver::{
        Node,
        dht::{Config, Dht, Error, Key, Mode},
    };
    use tempfile::NamedTempFile;
    use tokio::{
        io::{AsyncBufReadExt as _, BufReader},
        process::{Child, Command},
        time::{Duration, sleep, timeout},
    };

    use crate::{cli, kubo::Kubo, netns::isolated_with, peer::ANSWER};

    const VARIABLE: &str = "SEPTA_IPNS";
    /// Blocks that are part of their CIDs, so that no node has to fetch them.
    const OLD_PATH: &str = "/ipfs/bafkqaa3pnrsa";
    const NEW_PATH: &str = "/ipfs/bafkqaa3omv3q";

    async fn example() -> PathBuf {
        cli::program(VARIABLE, &["-p", "ipns"]).await
    }

    fn swarm_key() -> SwarmKey {
        SwarmKey::from_bytes([7; 32])
    }

    /// Returns the running example and its address.
    async fn start_server() -> (Child, String) {
        let file = NamedTempFile::new().unwrap();
        fs::write(file.path(), &*swarm_key().to_saved()).unwrap();
        let mut command = Command::new(example().await);
        let mut child =
            command.arg(file.path()).arg("127.0.0.1:0").stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();

        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let line = timeout(ANSWER, lines.next_line()).await.unwrap().unwrap().expect("the example has ended");
        (child, line.strip_prefix("listening on ").unwrap().to_owned())
    }

    /// Starts Kubo, and waits until it has tested the server and added it to its routing table.
    async fn join(server: &str) -> Kubo {
        let kubo = Kubo::start_in_swarm(&swarm_key().to_saved()).await;
        kubo.line(&["swarm", "connect", server]).await;

        let (_, id) = server.rsplit_once('/').unwrap();
        let listed = async {
            while !String::from_utf8_lossy(&kubo.bytes(&["stats", "dht", "lan"]).await).contains(id) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(ANSWER, listed).await.expect("Kubo does not use the server");
        kubo
    }

    /// Returns the name in the form of a peer id.
    async fn publish(kubo: &Kubo, key: &str, path: &str) -> String {
        kubo.line(&["name", "publish", "--quieter", "--ipns-base=b58mh", "--key", key, path]).await
    }

    fn dht_key(name: &str) -> Key {
        Key::new(&[b"/ipns/", name.parse::<PeerId>().unwrap().as_bytes()].concat()).unwrap()
    }

    #[tokio::test]
    async fn a_name_outlasts_its_publisher_and_cannot_be_rolled_back_or_forged() {
        isolated_with(&[(VARIABLE, &example().await)], async {
            let (_server, address) = start_server().await;
            let builder = Node::builder(septa_driver::adapter::new_identity().unwrap()).swarm_key(swarm_key());
            let member = septa_tokio::start_node(builder).await.unwrap();
            let config = Config { mode: Mode::Client, ..Config::new("ipfs/lan").unwrap() };
            let dht = Dht::with_config(&member, config).unwrap();
            let server = [member.keep(&address).unwrap()];

            let publisher = join(&address).await;
            let name = publish(&publisher, "self", OLD_PATH).await;
            let old = dht.get(dht_key(&name)).await.unwrap().unwrap().value;
            publish(&publisher, "self", NEW_PATH).await;
            let new = dht.get(dht_key(&name)).await.unwrap().unwrap().value;
            publisher.line(&["key", "gen", "--type=rsa", "long"]).await;
            let rsa_name = publish(&publisher, "long", OLD_PATH).await;
            publisher.stop().await;

            let rollback = dht.put_to(dht_key(&name), old, &server, 1).await;
            assert_matches!(rollback, Err(Error::ValueRefused | Error::Superseded));
            let forgery = dht.put_to(dht_key(&member.peer_id().to_string()), new, &server, 1).await;
            assert_eq!(forgery, Err(Error::ValueRefused));

            let reader = join(&address).await;
            assert_eq!(reader.line(&["name", "resolve", &name]).await, NEW_PATH);
            assert_eq!(reader.line(&["name", "resolve", &rsa_name]).await, OLD_PATH);
        })
        .await;
    }
}
