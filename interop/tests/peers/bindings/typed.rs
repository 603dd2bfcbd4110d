//! Python and C speak Rust's typed requests and streams, with their own code for JSON and CBOR.

use std::{collections::BTreeSet, future::ready, process::Stdio};

use septa_core::{Format, machine::InboundLimits, node::Rate};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    time::timeout,
};

use super::{ANSWER, Listener, installed, python, run};
use crate::cli::program;

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Sample {
    narrow: [f32; 3],
    wide: [f64; 4],
    data: Vec<u8>,
    members: BTreeSet<u16>,
    large: (u128, i128),
    outcome: Result<Option<String>, u8>,
    nothing: (),
}

#[tokio::test]
async fn a_value_passes_through_cbor2_as_a_request_and_as_a_response() {
    let mirror = Listener::start(&mut python("interop/tests/peers/bindings/typed.py")).await;
    let node = septa_tokio::start().await.unwrap();
    let requests = node.typed_requests::<Sample, Sample>("/mirror/1", Format::Cbor).unwrap().with_timeout(ANSWER);
    requests.serve(|_peer, sample| ready(sample));

    let sample = Sample {
        narrow: [1.5, 0.1, f32::INFINITY],
        wide: [1.5, 100_000.5, 0.1, -1.0 / 16_777_216.0],
        data: vec![0, 255],
        members: [1, 1000].into(),
        large: (u128::MAX, i128::MIN),
        outcome: Ok(None),
        nothing: (),
    };
    assert_eq!(requests.request(node.keep(&mirror.addr).unwrap(), &sample).await.unwrap(), sample);
}

#[tokio::test]
async fn python_learns_that_a_refused_request_was_not_handled() {
    let node = septa_tokio::start().await.unwrap();
    let requests = node.typed_requests::<u32, u32>("/double/1", Format::Json).unwrap();
    let only_one = Rate { burst: 1, interval: 100 * ANSWER };
    requests.untyped().set_inbound_limits(InboundLimits::default().total(only_one));
    requests.serve(|_peer, number| ready(2 * number));

    let address = node.bind("127.0.0.1:0").await.unwrap().to_string();
    let output = run(python("interop/tests/peers/bindings/refused.py").arg(address)).await;
    let [undecodable, overloaded] = Vec::from_iter(output.lines())[..] else { panic!("{output}") };
    assert!(undecodable.starts_with("True") && undecodable.contains("cannot be decoded"), "{output}");
    assert!(overloaded.starts_with("True") && overloaded.contains("overloaded"), "{output}");
}

#[tokio::test]
async fn the_job_of_an_allowed_client_outlasts_ctrl_c_of_the_example() {
    let [home, stranger] = [(); 2].map(|()| TempDir::new().unwrap());
    let client = |folder: &TempDir| {
        let mut command = python("python/examples/jobs.py");
        command.current_dir(folder);
        command
    };
    let peer = run(&mut client(&home)).await;
    let example = program("SEPTA_REQUESTS", &["-p", "septa", "--example", "requests"]).await;
    let mut server = Listener::start(Command::new(example).arg(peer.trim()).kill_on_drop(true)).await;

    let refused = timeout(ANSWER, client(&stranger).arg(&server.addr).output()).await.unwrap().unwrap();
    assert!(!refused.status.success() && refused.stdout.is_empty(), "{refused:?}");

    let mut job = client(&home).arg(&server.addr).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(job.stdout.take().unwrap()).lines();
    let mut last = String::new();
    while let Some(line) = timeout(ANSWER, lines.next_line()).await.unwrap().unwrap() {
        if line == "10 %" {
            run(Command::new("sh").arg("-c").arg(format!("kill -INT {}", server.process.id().unwrap()))).await;
        }
        last = line;
    }
    assert_eq!(last, "100 %");
    assert!(timeout(ANSWER, job.wait()).await.unwrap().unwrap().success());
    assert!(timeout(ANSWER, server.process.wait()).await.unwrap().unwrap().success());
}

#[tokio::test]
async fn c_calls_and_serves_the_requests_of_the_guide() {
    #[derive(Serialize, Deserialize)]
    struct Add {
        a: u32,
        b: u32,
    }

    let node = septa_tokio::start().await.unwrap();
    let requests = node.typed_requests::<Add, Option<u32>>("/add/1", Format::Json).unwrap();
    let mut program = installed("c/add", "capi/check");
    program.arg(node.bind("127.0.0.1:0").await.unwrap().to_string());

    let server = async {
        let (Add { a, b }, responder) = requests.next().await.unwrap();
        // Enough to move to a shared stream.
        for a in 0..100 {
            assert_eq!(requests.request(responder.peer(), &Add { a, b: 1 }).await.unwrap(), Some(a + 1));
        }
        responder.respond(&a.checked_add(b));
    };
    assert_eq!(tokio::join!(run(&mut program), server).0, "2 + 3 = 5\n");
}
