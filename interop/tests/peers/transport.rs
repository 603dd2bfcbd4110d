//! The transport on which the peers of a test listen.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    ffi::OsString,
    fs,
    path::PathBuf,
};

pub(crate) use septa_core::multiaddr::Transport;
use tempfile::NamedTempFile;

// Each test has its own thread.
thread_local! {
    pub(crate) static TRANSPORT: Cell<Transport> = const { Cell::new(Transport::Tcp) };
    static VARIABLES: RefCell<BTreeMap<&'static str, OsString>> = const { RefCell::new(BTreeMap::new()) };
    static CERTIFICATE: NamedTempFile = new_certificate();
}

/// Names a test for each call, whose peers listen only on this transport.
macro_rules! over {
    ($transport:ident: $($name:ident: $call:expr,)*) => {$(
        #[tokio::test]
        async fn $name() {
            crate::transport::TRANSPORT.set(crate::transport::Transport::$transport);
            $call.await;
        }
    )*};
}
pub(crate) use over;

/// Names a test for each role of Septa in each of these [cases](crate::cases).
macro_rules! both_roles {
    ($transport:ident, $program:ident: $($case:ident)*) => {$(
        mod $case {
            use crate::{cases, peer::Program::$program};

            crate::transport::over! { $transport:
                septa_dials: cases::septa_dials($program, cases::$case),
                septa_listens: cases::septa_listens($program, cases::$case),
            }
        }
    )*};
}
pub(crate) use both_roles;

/// The part of an address after the IP, for the transport of the current test.
pub(crate) fn transport(port: u16) -> String {
    TRANSPORT.get().at(([0; 4], port).into()).to_string().replace("/ip4/0.0.0.0/", "")
}

/// The environment that makes a peer use the transport of the current test.
pub(crate) fn variables() -> Vec<(&'static str, OsString)> {
    let mut variables = vec![("INTEROP_TRANSPORT", transport(0).replace('0', "PORT").into())];
    if TRANSPORT.get() == Transport::SecureWebSocket {
        variables.extend(["INTEROP_CERTIFICATE", "SSL_CERT_FILE"].map(|name| (name, certificate().into())));
    }
    variables.extend(VARIABLES.with_borrow(Clone::clone));
    variables
}

/// Sets or removes a variable for the peers that the current test starts from now on.
pub(crate) fn set_variable(name: &'static str, value: Option<&str>) {
    VARIABLES.with_borrow_mut(|variables| match value {
        Some(value) => variables.insert(name, value.into()),
        None => variables.remove(name),
    });
}

/// A PEM file with a self-signed certificate and its key, for loopback and the test's own addresses under `netns`.
pub(crate) fn certificate() -> PathBuf {
    CERTIFICATE.with(|file| file.path().to_owned())
}

fn new_certificate() -> NamedTempFile {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1", "10.1.0.1", "10.2.0.1"].map(String::from)).unwrap();
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
    file
}
