//! A validator that blocks its thread, which the simulator cannot show.

use std::{
    sync::{Mutex, mpsc},
    time::Duration,
};

use septa_driver::{
    Node,
    adapter::new_identity,
    mesh::{Mesh, TopicOptions, Verdict},
};
use septa_tokio::build_node;

const DEADLINE: Duration = Duration::from_secs(60);

#[tokio::test]
async fn a_validator_that_blocks_stops_neither_other_topics_nor_the_shutdown() {
    let [alice, bob] = [(); 2].map(|()| build_node(Node::builder(new_identity().unwrap())).unwrap());
    let address = bob.bind("/ip4/127.0.0.1/tcp/0").await.unwrap();
    let (near, far) =
        (Mesh::builder(&alice).bootstrap([address]).build().unwrap(), Mesh::builder(&bob).build().unwrap());
    let ((report, reports), (_release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    let released = Mutex::new(released);
    let options = TopicOptions::new().validator(move |_| {
        let _ = report.send("called");
        let _ = released.lock().unwrap().recv_timeout(DEADLINE);
        let _ = report.send("returned");
        Verdict::Accept
    });
    let (other, _stuck) = (far.subscribe("other").unwrap(), far.subscribe_with("stuck", options).unwrap());
    let test = async {
        let topic = near.subscribe("stuck").unwrap();
        topic.wait_for_peers(1).await.unwrap();
        topic.publish("first").await.unwrap();
        while reports.try_recv().is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        near.publish("other", "second").await.unwrap();
        assert_eq!(other.recv().await.unwrap().data, "second");
        let _ = bob.shutdown_gracefully(DEADLINE).await;
    };
    tokio::time::timeout(DEADLINE, test).await.unwrap();
    assert_eq!(reports.try_recv().ok(), None);
}
