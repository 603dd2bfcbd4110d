//! The client against a server on loopback that gives canned responses.
#![allow(clippy::disallowed_methods, reason = "the server runs in a thread")]

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::mpsc::{self, Receiver},
    thread,
};

use super::{responses::MAX_TEXT_LEN, *};

/// A self-signed certificate for 127.0.0.1 with `CA:TRUE`, and its key.
const AUTHORITY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/s3/authority.pem");

fn bucket(variables: &[(&str, &str)]) -> Result<SnapshotBucket, String> {
    // Without the endpoint the client would call AWS, and without the keys a cloud's metadata service.
    let usual =
        [("AWS_ENDPOINT_URL", "http://127.0.0.1:1"), ("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")];
    let all = usual.iter().chain(variables).map(|(name, value)| (name.to_string(), value.to_string()));
    SnapshotBucket::new("s3://bucket/shop", &Variables::new(all))
}

/// Answers the requests in order. Returns the server's URL, and the head of each request.
fn serve(responses: Vec<(u16, String)>) -> (String, Receiver<String>) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", server.local_addr().unwrap());
    let (sender, heads) = mpsc::channel();
    thread::spawn(move || {
        for ((status, body), client) in responses.into_iter().zip(server.incoming()) {
            let mut client = BufReader::new(client.unwrap());
            let head = client.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let _ = sender.send(Vec::from_iter(head).join("\n"));
            let fields = format!("ETag: \"1\"\r\nConnection: close\r\nContent-Length: {}", body.len());
            let _ = write!(client.get_mut(), "HTTP/1.1 {status} X\r\n{fields}\r\n\r\n{body}");
            let _ = client.read_to_end(&mut Vec::new());
        }
    });
    (url, heads)
}

fn served(responses: Vec<(u16, String)>) -> SnapshotBucket {
    bucket(&[("AWS_ENDPOINT_URL", &serve(responses).0)]).unwrap()
}

/// Returns the error of a listing by HTTPS, from a server that passes each connection to `respond`.
async fn failure_of_https(respond: fn(&mut TcpStream)) -> String {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}", server.local_addr().unwrap());
    thread::spawn(move || {
        for client in server.incoming() {
            let mut client = client.unwrap();
            respond(&mut client);
            // A close with unread input would reset the connection.
            let _ = client.read_to_end(&mut Vec::new());
        }
    });
    bucket(&[("AWS_ENDPOINT_URL", &url), ("AWS_CA_BUNDLE", AUTHORITY)]).unwrap().list().await.unwrap_err()
}

fn listing(keys: &[&str], rest: &str) -> (u16, String) {
    let row = |key| {
        format!("<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>")
    };
    (
        200,
        format!(
            "<ListBucketResult><Prefix>shop/</Prefix>{}{rest}</ListBucketResult>",
            String::from_iter(keys.iter().map(row))
        ),
    )
}

fn error(status: u16, code: &str, request_id: u32) -> (u16, String) {
    let fields = format!("<Code>{code}</Code><Message>It&#39;s no.</Message><RequestId>{request_id}</RequestId>");
    (status, format!("<?xml version=\"1.0\"?>\n<Error>{fields}</Error>"))
}

#[test]
fn a_variable_that_would_break_a_request_is_refused() {
    for (name, value) in [
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:<PORT>"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:90000"),
        ("AWS_ENDPOINT_URL", "http://${HOST}"),
        ("AWS_ENDPOINT_URL", "http://"),
        ("AWS_ENDPOINT_URL", "http://[::1"),
        ("AWS_ENDPOINT_URL", "127.0.0.1:9000"),
        ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:port"),
        ("AWS_ENDPOINT_URL_STS", "https://127.0.0.1:90000"),
        ("AWS_REGION", "<REGION>"),
        ("AWS_DEFAULT_REGION", "eu west"),
        ("AWS_SESSION_TOKEN", "token\n"),
        ("AWS_SECRET_ACCESS_KEY", "secret\r"),
        ("AWS_CA_BUNDLE", "no such file"),
        ("AWS_CA_BUNDLE", concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")),
    ] {
        let error = bucket(&[(name, value)]).unwrap_err();
        assert!(error.contains(name), "{value}: {error}");
    }
}

#[tokio::test]
async fn a_prefix_without_objects_is_no_store_until_it_has_had_one() {
    let (url, _heads) = serve(vec![listing(&[], ""), listing(&["shop/.keep"], ""), listing(&[], "")]);
    let bucket = bucket(&[("AWS_ENDPOINT_URL", &url)]).unwrap();
    assert!(bucket.list().await.unwrap_err().contains("has no object; check the prefix"));
    assert_eq!(bucket.list().await.unwrap(), [".keep"]);
    assert!(bucket.list().await.unwrap().is_empty());
}

#[tokio::test]
async fn an_empty_variable_counts_as_unset() {
    let (url, heads) = serve(vec![listing(&["shop/.keep"], "")]);
    let empty = ["AWS_SESSION_TOKEN", "AWS_ENDPOINT_URL_S3", "AWS_REGION", "AWS_CA_BUNDLE", "AWS_ALLOW_HTTP"];
    let variables = Vec::from_iter(empty.map(|name| (name, "")).into_iter().chain([("AWS_ENDPOINT_URL", &*url)]));
    bucket(&variables).unwrap().list().await.unwrap();
    let head = heads.recv().unwrap();
    assert!(head.contains("/us-east-1/s3/") && !head.contains("security-token"), "{head}");
}

#[tokio::test]
async fn a_listing_has_every_page_and_survives_odd_keys() {
    let folders = "<CommonPrefixes><Prefix>shop//</Prefix></CommonPrefixes>\
                   <CommonPrefixes><Prefix>shop/backup/</Prefix></CommonPrefixes>\
                   <NextContinuationToken>2</NextContinuationToken>";
    let first = listing(&["shop/", "shop/..", "shop/a&#9;b.snapshot"], folders);
    let names = served(vec![first, listing(&["shop/Bob&#39;s.snapshot"], "")]).list().await.unwrap();
    assert_eq!(
        names,
        [
            "odd key 'shop%2F..'",
            "odd key 'shop%2Fa&#9;b.snapshot'",
            "odd key 'shop%2F%2F'/",
            "backup/",
            "Bob's.snapshot"
        ]
    );
}

#[tokio::test]
async fn a_refusal_is_told_in_words_and_the_same_each_time() {
    let store = served(vec![error(403, "AccessDenied", 1), error(403, "AccessDenied", 2)]);
    for _ in 0..2 {
        assert_eq!(
            store.delete("a").await.unwrap_err(),
            "cannot delete in s3://bucket/shop: 403 Forbidden, AccessDenied, It's no; allow s3:DeleteObject for these \
             credentials"
        );
    }
    for (response, advice) in [
        (error(404, "NoSuchBucket", 1), "create it"),
        (error(403, "RequestTimeTooSkewed", 1), "clock"),
        (error(400, "AuthorizationHeaderMalformed", 1), "AWS_REGION"),
        ((301, String::new()), "AWS_REGION"),
        ((403, "<html><h1>Blocked</h1></html>".into()), "s3:ListBucket"),
    ] {
        let error = served(vec![response]).list().await.unwrap_err();
        assert!(error.contains(advice) && !error.contains('<'), "{error}");
    }
}

#[tokio::test]
async fn a_put_outlasts_the_second_for_which_its_name_is_throttled() {
    let store = served(vec![error(429, "SlowDown", 1), error(503, "SlowDown", 2), (200, String::new())]);
    store.put("a", Bytes::new()).await.unwrap();
}

#[tokio::test]
async fn a_page_of_a_listing_has_a_limit() {
    for len in [MAX_TEXT_LEN, MAX_TEXT_LEN + 1] {
        let (status, page) = listing(&["shop/.keep"], "");
        let padding = " ".repeat(len - page.len());
        assert_eq!(served(vec![(status, page + &padding)]).list().await.is_ok(), len == MAX_TEXT_LEN);
    }
}

#[tokio::test]
async fn a_server_without_tls_is_named() {
    let error = failure_of_https(|client| client.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").unwrap()).await;
    assert!(error.contains("does not speak TLS"), "{error}");
}

/// Other systems verify certificates themselves, and have other texts.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_server_with_the_certificate_of_an_authority_is_named() {
    use septa_core::{Instant, websocket::Tls};
    use septa_driver::websocket::SystemTls;

    let error = failure_of_https(|client| {
        let mut session = SystemTls::with_certificate(AUTHORITY, AUTHORITY).server(Instant::EPOCH).unwrap();
        let mut buffer = [0; 8192];
        while let Ok(len @ 1..) = client.read(&mut buffer)
            && session.handle_recv(&buffer[..len], &mut Vec::new()).is_ok()
        {
            let len = session.poll_transmit(&mut buffer);
            client.write_all(&buffer[..len]).unwrap();
        }
    })
    .await;
    assert!(error.contains("invalid peer certificate") && error.contains("CA:FALSE"), "{error}");
}
