//! Reopening a request protocol, and requests that no peer could answer.

use std::time::Duration;

use septa_driver::requests::{RequestError, RequestOptions};

use super::{ENOUGH, MODES, ask, connect};
use crate::{node::Nodes, world::calm};

#[test]
fn requests_that_were_closed_can_be_opened_again_at_once() {
    for mode in MODES {
        let nodes = Nodes::new(calm(), 2);
        nodes.run(async {
            let near = mode.open(&nodes, 0, RequestOptions::default()).unwrap();
            let mut far = mode.open(&nodes, 1, RequestOptions::default()).unwrap();
            connect(&nodes, 1).await;
            for _ in 0..3 {
                far.close();
                far = mode.open(&nodes, 1, RequestOptions::default()).unwrap();
                nodes.sleep(Duration::from_secs(2)).await;
                let asking = ask(&nodes, &near, nodes.peer(1), b"?", ENOUGH);
                far.next().await.unwrap().respond("text").unwrap();
                assert_eq!(asking.await.unwrap(), "text", "{mode:?}");
            }
        });
        nodes.end();
    }
}

#[test]
fn a_node_is_told_that_it_cannot_ask_itself() {
    for mode in MODES {
        let nodes = Nodes::new(calm(), 1);
        nodes.run(async {
            let requests = mode.open(&nodes, 0, RequestOptions::default()).unwrap();
            let refused = requests.request(nodes.peer(0), "me", ENOUGH).await;
            assert_eq!(refused, Err(RequestError::ToSelf { protocol: requests.protocol().clone() }));
        });
        nodes.end();
    }
}
