//! The channels and requests of the Python package against those of an async node.

use septa_driver::{
    Node,
    channel::{Channel, Received},
    requests::{Refusal, RequestError, RequestOptions},
};

use super::{ANSWER, python, run};

async fn next(channel: &Channel) -> Vec<u8> {
    let Some(Received::Message { body, .. }) = channel.recv().await else { panic!("no message") };
    body.into()
}

#[tokio::test]
async fn python_and_rust_send_and_answer_each_other() {
    let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
    let address = node.bind("/ip4/127.0.0.1/tcp/0").await.unwrap();
    let (channel, requests) =
        (node.channel("chat").unwrap(), node.requests("words", RequestOptions::default()).unwrap());
    let rust = async {
        let request = requests.next().await.unwrap();
        let (peer, length) = (request.peer(), request.body().len().to_string());
        request.respond(length.as_bytes()).unwrap();
        requests.next().await.unwrap().refuse("nothing to count").unwrap();
        assert_eq!(next(&channel).await, vec![0; 1 << 20]);
        assert_eq!(requests.request(peer, "septum", ANSWER).await.unwrap(), "SEPTUM");
        let why = Refusal::Reason("nothing to change".into());
        assert_eq!(requests.request(peer, "", ANSWER).await, Err(RequestError::Refused { peer, why }));
        channel.send(peer, "hi").await.unwrap();
        assert_eq!(next(&channel).await, b"bye");
    };
    let mut program = python("interop/tests/peers/bindings/messages.py");
    let (output, rust) = tokio::join!(run(program.arg(address.to_string())), tokio::time::timeout(ANSWER, rust));
    rust.unwrap();
    assert_eq!(output, "b'6'\nnothing to count\nb'hi'\n");
}
